package metrics

import "github.com/prometheus/client_golang/prometheus"

// ProposalResult is the result of proposing a Raft entry.
type ProposalResult string

// Results of proposals.
const (
	ProposalCommitted ProposalResult = "committed"
	ProposalRefused   ProposalResult = "refused" // the entry was not appended
	ProposalUnknown   ProposalResult = "unknown" // the entry may still be committed
)

// Quorum contains the metrics of Raft groups.
type Quorum struct {
	Proposals   Counters[ProposalResult]
	Commit      prometheus.Histogram // time from proposing an entry to applying it, in seconds
	Store       prometheus.Histogram // time to persist entries, in seconds
	Leaderships prometheus.Counter
	Snapshots   prometheus.Counter
	Installs    prometheus.Counter
}

func newQuorum(b *builder) Quorum {
	return Quorum{
		Proposals: newCounters(b, "felix_quorum_proposals_total", "Raft entries proposed by this broker, by result. One entry can contain several publishes.", "result",
			[]ProposalResult{ProposalCommitted, ProposalRefused, ProposalUnknown}),
		Commit:      b.latencyHistogram("felix_quorum_commit_seconds", "Time from proposing a Raft entry to applying it on this broker."),
		Store:       b.latencyHistogram("felix_quorum_store_seconds", "Time to persist Raft entries on this broker."),
		Leaderships: b.counter("felix_quorum_leaderships_total", "Times this broker became the leader of a Raft group."),
		Snapshots:   b.counter("felix_quorum_snapshots_total", "Raft snapshots taken on this broker."),
		Installs:    b.counter("felix_quorum_installs_total", "Raft snapshots installed from a leader because this broker was too far behind."),
	}
}

// ClusterState is a broker's view of its cluster at the time of a scrape.
type ClusterState struct {
	// Leading, Following and Learning count this broker's Raft replicas by role, including its metadata group replica.
	Leading, Following, Learning int
	Leaderless                   int    // local replicas whose group has no known leader
	Stuck                        int    // local replicas whose disk or state machine is stalled
	Unapplied                    uint64 // committed entries not yet applied; the maximum across groups
	BrokersUp, BrokersDown       int
	Draining                     int // brokers that are being drained
	Diverged                     int // diverged replicas in the cluster, including quarantined ones
	RemovedData                  int // directories with records, quarantined after this broker's removal from the cluster
}

var (
	replicasDesc    = newDesc("felix_group_replicas", "Raft group replicas on this broker, by role.", "role")
	leaderlessDesc  = newDesc("felix_groups_without_leader", "Raft groups on this broker with no known leader.")
	stuckDesc       = newDesc("felix_groups_stuck", "Raft groups on this broker whose disk or state machine is stalled or failing.")
	unappliedDesc   = newDesc("felix_group_unapplied_entries", "Committed Raft entries not yet applied on this broker; the maximum across groups.")
	divergedDesc    = newDesc("felix_cluster_diverged_replicas", "Replicas in the cluster that diverged from the majority. Each is counted until its quarantined data is deleted.")
	removedDirsDesc = newDesc("felix_cluster_removed_directories", "Quarantined data directories with records that this broker left behind when it was removed and rejoined.")
	brokersDesc     = newDesc("felix_cluster_brokers", "Cluster members as seen by this broker, by state.", "state")
)

// CollectCluster exports the ClusterState that the callback returns at each scrape.
func (m *Metrics) CollectCluster(state func() ClusterState) error {
	return register(m.reg, clusterCollector{state})
}

type clusterCollector struct{ state func() ClusterState }

// Describe implements prometheus.Collector.
func (c clusterCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{replicasDesc, leaderlessDesc, stuckDesc, unappliedDesc, brokersDesc, divergedDesc, removedDirsDesc} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c clusterCollector) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- constMetric(d, prometheus.GaugeValue, v, labels)
	}
	s := c.state()
	gauge(replicasDesc, float64(s.Leading), "leader")
	gauge(replicasDesc, float64(s.Following), "follower")
	gauge(replicasDesc, float64(s.Learning), "learner")
	gauge(leaderlessDesc, float64(s.Leaderless))
	gauge(divergedDesc, float64(s.Diverged))
	gauge(removedDirsDesc, float64(s.RemovedData))
	gauge(stuckDesc, float64(s.Stuck))
	gauge(unappliedDesc, float64(s.Unapplied))
	gauge(brokersDesc, float64(s.BrokersUp), "up")
	gauge(brokersDesc, float64(s.BrokersDown), "down")
	gauge(brokersDesc, float64(s.Draining), "draining")
}
