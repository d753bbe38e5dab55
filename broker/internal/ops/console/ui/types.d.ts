// The fields of API responses that the console reads. The OpenAPI documents in docs/reference define them.

export interface Name {
  tenant: string;
  namespace: string;
  stream: string;
}

export interface Stream {
  spec: Name & { durability: string; compaction?: { enabled?: boolean } };
  incarnation: string;
  shards: Shard[];
}

export interface Cache {
  spec: { tenant: string; namespace: string; cache: string; durability: string };
  shards: Shard[];
}

export interface CacheChange {
  shard: number;
  key: string;
  version: bigint;
  value?: string;
  value_base64?: string;
  expires_at?: string;
}

export interface Shard {
  shard: number;
  oldest_offset: bigint;
  next_offset: bigint;
  gap_offsets?: bigint;
  log_bytes: number;
  expanded_bytes?: number;
  compaction?: { state: string; detail?: string; pending_bytes: number };
  tail_bytes: number;
  subscriptions: number;
  keys?: number;
  cache_bytes?: number;
  leader?: string;
  owner?: string;
  replicas?: string[];
  in_sync?: string[];
  error?: string;
  reason?: string;
  note?: string;
}

export interface StreamRecord {
  shard: number;
  offset: bigint;
  time?: string;
  payload?: string;
  payload_base64?: string;
  key?: string;
  key_base64?: string;
  null?: boolean;
  headers?: { name: string; value?: string; value_base64?: string; null?: boolean }[];
}

export interface Subscription extends Name {
  id: number;
  node?: string;
  shard: number;
  remote: string;
  principal: string;
  key_filter?: string;
  latest_per_key?: boolean;
  state: string;
  lag_records: number;
  delivered: number;
  dropped: number;
}

export interface ConsumerGroup extends Name {
  group: string;
  lag: number;
  in_flight: number;
  dead_letters: number;
  lost?: number;
  shards: { shard: number; broker?: string; committed: bigint; tail: bigint; lag: number; in_flight: number; dead_letters: number }[];
}

export interface DeadLetter {
  offset: bigint;
  reason?: string;
  attempts?: number;
  time?: string;
  record?: Omit<StreamRecord, "shard" | "offset">;
}

export interface Revocation {
  tenant: string;
  subject: string;
  cutoff: string;
  revoked_at: string;
  expires?: string;
}

export interface RevocationList {
  revocations: Revocation[];
  next?: string;
  sign_outs?: { tenant: string; count: number }[];
}

export interface SignOut {
  tenant: string;
  subject: string;
  id: string;
  revoked_at: string;
  expires: string;
}

export interface GroupList {
  groups: ConsumerGroup[] | null;
  unreachable?: string[];
  missing_shards?: number;
}

export interface Problem {
  reason: string;
  severity: string;
  object: string;
  cause: string;
  remedy: string;
}

export interface ProblemList {
  problems: Problem[];
  omitted?: number;
}

export interface Cluster {
  problems?: Problem[];
  problems_omitted?: number;
  brokers: Broker[] | null;
  groups: RaftGroup[] | null;
}

export interface Broker {
  node: string;
  client?: string;
  zone?: string;
  version?: string;
  up: boolean;
  in_sync: boolean;
  draining?: boolean;
  leads: number;
  replicas: number;
  facts?: { clients: number; disk?: { total?: number; free?: number } };
}

export interface RaftGroup {
  group: number;
  leader?: string;
  term: number;
  members: { node: string; up: boolean; caught_up: boolean }[] | null;
}

export interface Check {
  name: string;
  ready: boolean;
  message?: string;
}

export interface ErrorBody {
  code: string;
  message: string;
  retry?: string;
  detail?: { reason?: string };
}
