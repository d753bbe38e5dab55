package plan

import (
	"fmt"
	"regexp"
	"strings"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

// formatRebalancing is the format version that added rebalancing by load, its switch and added groups.
const formatRebalancing = 7

// SupportsRebalancing reports whether the responding broker runs a release that rebalances by load.
func SupportsRebalancing(c *admin.ClusterStatus) bool {
	return c.Rebalancing != nil && c.Format != nil
}

// setAutoRebalance turns automatic rebalancing on or off, if the spec sets it.
func (v *view) setAutoRebalance() decision {
	want := v.want.AutoRebalance
	if _, ok := v.checkMetadataGroup(); !ok || want == nil {
		return decision{}
	}
	if r := v.Cluster.Rebalancing; r != nil && r.Automatic == *want {
		return decision{}
	}
	if w, ok := v.checkFormat("spec.autoRebalance"); !ok {
		return decision{waits: []Wait{w}}
	}
	return decision{actions: []Action{SetAutoRebalance{Enabled: *want}}}
}

// addGroups raises the number of data groups to the desired number. It leaves a higher number unchanged.
func (v *view) addGroups() decision {
	if _, ok := v.checkMetadataGroup(); !ok {
		return decision{}
	}
	have := int32(len(v.Cluster.Groups)) - 1 // without the metadata group
	if v.want.Groups <= max(have, 0) {
		return decision{}
	}
	if w, ok := v.checkFormat("spec.quorum.groups"); !ok {
		return decision{waits: []Wait{w}}
	}
	return decision{
		actions:   []Action{AddGroups{Total: v.want.Groups}},
		waits:     []Wait{waitFor(v1alpha1.ReasonChangingQuorum, "raising the number of groups from %d to %d", have, v.want.Groups)},
		exclusive: true,
	}
}

// checkFormat reports whether the cluster accepts a change of the given field. The Wait is not for Progressing, because
// an upgrade is finalized only while no operation is in progress.
func (v *view) checkFormat(field string) (Wait, bool) {
	remedy := "upgrade the brokers and finalize the upgrade"
	if SupportsRebalancing(v.Cluster) {
		if v.Cluster.Format.Finalized >= formatRebalancing {
			return Wait{}, true
		}
		remedy = "it is applied when the upgrade is finalized"
	}
	w := stalledWait(v1alpha1.ReasonNotSupported, "%s: the change requires format version %d; %s", field, formatRebalancing, remedy)
	return w.forCondition(v1alpha1.ConditionSupported), false
}

// discardedByDrain describes the records that draining b discards, or returns "" if there are none.
func (v *view) discardedByDrain(b *admin.ClusterBroker) string {
	switch {
	case b.MemoryShards > 0:
		streams := strings.Join(b.MemoryStreams, ", ")
		if len(b.MemoryStreams) >= admin.MaxMemoryStreams {
			streams = "streams such as " + streams
		}
		if b.MemoryShards == 1 {
			return "the records in 1 Memory shard of " + streams
		}
		return fmt.Sprintf("the records in %d Memory shards of %s", b.MemoryShards, streams)
	case v.Cluster.Rebalancing == nil && b.Shards > 0: // older releases do not count Memory shards
		return fmt.Sprintf("the records of any Memory shards among its %d unreplicated shards", b.Shards)
	}
	return ""
}

// blockedDrain reports whether b's drain has moves that no other broker can receive. cancel explains how to end it.
func blockedDrain(b *admin.ClusterBroker, cancel string) (Wait, bool) {
	if len(b.DrainBlocked) == 0 {
		return Wait{}, false
	}
	return stalledWait(v1alpha1.ReasonDrainBlocked, "cannot finish draining broker %s: %s; free or add capacity, or %s",
		b.Node, liveFigures.ReplaceAllString(b.DrainBlocked[0], "has too little $1"), cancel), true
}

// liveFigures matches the sizes in the cause of a blocked move. They would change the condition on every reconcile.
var liveFigures = regexp.MustCompile(`has [\d.]+ \w*B of ([\w ]+?) and needs [\d.]+ \w*B`)
