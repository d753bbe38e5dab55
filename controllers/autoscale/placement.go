package autoscale

import "felix.dev/felix/broker/admin"

// Placement describes how a cluster spreads its shards and leaders over its brokers.
type Placement struct {
	// Unsupported reports that the brokers run a release that does not rebalance by load.
	Unsupported bool
	// Rebalancing reports that moves are running or planned, or that a new broker is about to receive some.
	Rebalancing bool
	// Cleaning reports that brokers have yet to delete the old copies of moved shards, so their disk usage will fall.
	Cleaning bool
	// Unknown reports that the rebalance plan could not be read.
	Unknown bool
	// Limits are the reasons why the cluster cannot be balanced further.
	Limits []Limit
}

// Limit is an admin.RebalanceLimit without its message, which contains live values.
type Limit struct {
	Kind string
	Pod  string // empty if the limit concerns the whole cluster
}

// trafficLimits lists the limits that keep traffic on a broker however many brokers are added, most specific first.
var trafficLimits = []struct{ kind, cause string }{
	{admin.LimitHotShard, "one shard or group has most of its traffic; spread its keys, add shards to the stream, or copy the cache to a new one with more shards"},
	{admin.LimitMemoryShards, "its traffic is on Memory shards, which move only on request"},
	{admin.LimitPins, "its shards or leaders are pinned; unpin them"},
	{admin.LimitUnfinalized, "Durable shards are not rebalanced until the upgrade is finalized"},
}

// spareLimits lists the limits that explain why a nearly idle broker receives no load.
var spareLimits = []struct{ kind, cause string }{
	{admin.LimitPaused, "rebalancing is paused while a broker is down or restarting"},
	{admin.LimitSpace, "the less loaded brokers lack disk space or memory for its shards"},
	{admin.LimitCoolDown, "its shards moved recently and cannot move again yet"},
	{admin.LimitGroups, "there are too few groups for every broker to lead one; raise spec.quorum.groups"},
	{admin.LimitZones, "spreading replicas over the zones keeps them on it"},
}

// spareRatio is how many times the load of the least loaded broker another broker can have if its load is divisible.
// Above that ratio, a rebalance would have moved the smaller of any two shards or groups.
const spareRatio = 3

// obstacle returns why more brokers cannot relieve an overloaded broker, or "" if they can. least is the metric's value
// on the least loaded broker.
func (p *Placement) obstacle(metric string, b brokerValue, least float64) string {
	switch {
	case p.Unsupported:
		return "the brokers run a release that does not rebalance by load"
	case p.has(admin.LimitDisabled, ""):
		return "automatic rebalancing is off or was cancelled; turn it on or run 'kubectl felix rebalance'"
	}
	if cause := p.trafficLimit(metric, b.pod); cause != "" {
		return cause
	}
	if b.value < spareRatio*least {
		return ""
	}
	for _, l := range spareLimits {
		if p.has(l.kind, "") {
			return l.cause
		}
	}
	return "another broker already has spare capacity, and rebalancing cannot move this load to it"
}

// trafficLimit returns why a broker keeps its load however many brokers there are, or "".
func (p *Placement) trafficLimit(metric, pod string) string {
	for _, l := range trafficLimits {
		if metric != StorageUsed && p.has(l.kind, pod) {
			return l.cause
		}
	}
	return ""
}

// has reports whether there is a limit of the given kind on a pod. An empty pod matches every limit of that kind.
func (p *Placement) has(kind, pod string) bool {
	for _, l := range p.Limits {
		if l.Kind == kind && (pod == "" || l.Pod == pod) {
			return true
		}
	}
	return false
}

// settled reports whether the present spread of the load is the best that rebalancing achieves.
func (p *Placement) settled() bool {
	return !p.Rebalancing && !p.Unknown && !p.has(admin.LimitPaused, "")
}
