package broker

import "felix.dev/felix/broker/internal/ops/parts"

func init() { parts.Of = partsOf }

func partsOf(started interface{ CAFile() string }) *parts.Broker {
	b, ok := started.(*Broker)
	if !ok {
		panic("broker: parts.Of requires a *Broker")
	}
	p := &parts.Broker{
		Config: &b.cfg, API: b.api, ClusterAPI: b.mode.clusterAPI(), DevKeys: b.keys.dev, Env: b.env, Metrics: b.cfg.Registry,
		NodeInfo: b.nodeInfo, Reserve: b.reserve, Streams: b.streams, WAL: b.wal,
		AdminRecords: b.serveAdminRecords, GroupRequest: b.groupRequest, KeySet: b.keys.KeySet, Check: b.problemCheck,
		Readiness: b.readiness, WatchMemory: b.watchMemory, StreamObject: b.streamObject, CacheObject: b.cacheObject,
	}
	if b.relay != nil {
		p.Upstream = b.relay.upstream
	}
	if m := b.member; m != nil {
		p.Cluster, p.Consistency, p.RaftNode, p.Replicas = m.cluster, m.consistency, m.node, m.replicas
		p.Self, p.Transfers, p.ClusterCheck = m.self, m.transfers, m.clusterCheck
	}
	return p
}
