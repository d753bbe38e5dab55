package bench

import (
	"context"
	"fmt"
	"strings"

	"felix.dev/felix/client"
)

// clusterReport is each broker's resource usage during the measurement.
type clusterReport struct {
	// Leader is the stream's leader at the start of a single-stream run. Moved is set if the leader changed during the
	// run, which makes the results unreliable.
	Leader  string         `json:"leader,omitempty"`
	Moved   bool           `json:"leader_moved"`
	Brokers []memberReport `json:"brokers"`
	// Syncs is the number of write-ahead log and segment syncs on all brokers.
	Syncs float64 `json:"syncs"`
	// SyncTime is the median fsync time of the idle disk. P50PerSync is the run's median latency divided by SyncTime.
	SyncTime   float64 `json:"disk_sync_p50_us"`
	P50PerSync float64 `json:"p50_per_disk_sync"`
}

type memberReport struct {
	Node  string  `json:"node"`
	CPU   float64 `json:"cpu_s"`
	RSS   int64   `json:"rss_bytes"`
	Syncs float64 `json:"syncs"`
}

// report builds the cluster's report. It must be called after the run and before Close.
func (c *cluster) report(ctx context.Context, r *report) *clusterReport {
	out := &clusterReport{Leader: c.leader, SyncTime: float64(c.syncTime.Nanoseconds()) / 1e3}
	out.Brokers, out.Syncs = c.memberUsage()
	if out.SyncTime > 0 {
		out.P50PerSync = r.P50 / out.SyncTime
	}
	out.Moved = c.leader != "" && c.currentLeader(ctx) != c.leader
	return out
}

// currentLeader returns the node ID of the stream's leader, or "" if it is unknown.
func (c *cluster) currentLeader(ctx context.Context) string {
	all, err := client.Dial(ctx, c.cfg)
	if err != nil {
		return ""
	}
	defer func() { _ = all.Close() }() // the client published nothing, so a close error loses no data
	name := c.created[0]
	owners, err := all.ShardOwners(ctx, client.Stream{Namespace: name.Namespace, Name: name.Stream})
	if err != nil || len(owners) != 1 {
		return ""
	}
	return owners[0].NodeID
}

// memberUsage returns each broker's usage during the measurement, and the total number of syncs.
func (c *cluster) memberUsage() (brokers []memberReport, syncs float64) {
	for _, m := range c.members {
		one := memberReport{
			Node: m.node, CPU: m.end.usage.CPU - m.begin.usage.CPU, RSS: m.end.usage.RSS, Syncs: m.end.syncs - m.begin.syncs,
		}
		brokers = append(brokers, one)
		syncs += one.Syncs
	}
	return brokers, syncs
}

func (c *clusterReport) summarize(line func(name, format string, args ...any), r *report) {
	cores := func(cpu float64) string { return fmt.Sprintf("%.2f", cpu/r.ElapsedS) }
	var each []string
	for _, b := range c.Brokers {
		name := b.Node
		if name == c.Leader {
			name += " (leader)"
		}
		each = append(each, fmt.Sprintf("%s %s cores, %.0f data syncs, RSS %s", name, cores(b.CPU), b.Syncs, formatMiB(b.RSS)))
	}
	line("cluster", "%s", strings.Join(each, "; "))
	line("", "idle disk sync p50 %s; median latency is %.1f times that", formatMicros(c.SyncTime), c.P50PerSync)
	if c.Moved {
		line("", "WARNING: the leader changed during the run")
	}
}
