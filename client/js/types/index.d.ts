export { Cache, type CacheEntry, type CacheEvent, type PutOptions, type WatchOptions } from "./cache.js";
export { Client } from "./client.js";
export { type Bytes, Content } from "./encoding.js";
export { FelixError, type RetryClass } from "./errors.js";
export { type Gap, type KeyFilter, type PublishOptions, Stream, type StreamEvent, type StreamRecord, type SubscribeOptions } from "./stream.js";
export { type FollowOptions, Subscription } from "./subscription.js";
export type { ClientOptions, Receipt } from "./types.js";
