package brokertest

import (
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// StartSurvivor starts a cluster of one broker, with a record in each of the streams "quorum" and
// "durable". The broker's next start is a forced recovery.
func StartSurvivor(t *testing.T, change ...func(*broker.Config)) *simcluster.Node {
	t.Helper()
	m := AddMember(NewCluster(t), "a", change...).Start()
	for name, durability := range map[string]string{"quorum": "Quorum", "durable": "Durable"} {
		_, _, err := m.Broker().Admin().CreateStream(t.Context(), admin.StreamSpec{Name: Named(name), Durability: durability}, "")
		testkit.Must(t, err)
		testkit.Eventually(t, "a publish succeeds", func() bool { return PublishOnce(m.Broker(), name) == nil })
	}
	next := *m.Config.Cluster
	next.Recover = &broker.Recovery{Cluster: parts.Of(m.Broker()).Cluster.State().Cluster(), Survivor: m.Name}
	m.Config.Cluster = &next
	return m
}

// AwaitRecovered waits until both streams of StartSurvivor have their records and an offset gap.
func AwaitRecovered(t *testing.T, m *simcluster.Node) {
	t.Helper()
	for _, name := range []string{"quorum", "durable"} {
		testkit.Eventually(t, "records and a gap in "+name, func() bool {
			s := parts.Of(m.Broker()).Streams.Get(catalog.Name(Named(name))).Status(0).Shard
			return s != nil && s.Mark() >= seglog.MinGapEnd && s.Between(s.Oldest(), s.Mark()) > 0
		})
	}
}
