package storage

import (
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestFailingBackgroundWorkIsReportedUntilItSucceeds(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		task, durability string
		op               faultfs.Op
		path             string
	}{
		{"raft_snapshot", "Quorum", faultfs.OpRename, ".snap"},
		{"wal_truncation", "Quorum", faultfs.OpRename, "spare"},
		{"retention", "Quorum", faultfs.OpRemove, "/streams/"},
		{"retention", "Durable", faultfs.OpRemove, "/streams/"},
	} {
		t.Run(c.task+"/"+c.durability, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				n := brokertest.AddMember(brokertest.NewCluster(t), "a", withSmallWAL).Start()
				brokertest.CreateStream(t, n, admin.StreamSpec{Name: brokertest.Named("s"), Durability: c.durability, Retention: admin.Retention{MaxAge: admin.Duration(time.Second)}})
				failFiles(n, c.op, c.path)
				publisher := n.Client()
				for i := range brokertest.KeysPerMiB * 3 / 2 {
					_, err := publisher.Publish(t.Context(), brokertest.StreamOf("s"), client.Message{Payload: []byte(brokertest.MemoryValue(i))})
					testkit.Must(t, err)
				}
				expect := func(want bool) {
					t.Helper()
					st, err := n.Admin().ClusterStatus(t.Context())
					testkit.Must(t, err)
					for view, got := range map[string]bool{
						"status":    slices.ContainsFunc(st.Brokers[0].Facts.Failing, func(f admin.FailingTask) bool { return f.Task == c.task }),
						"metric":    brokertest.Metric(t, n, "felix_background_failing{"+c.task+"}") > 0,
						"readiness": slices.ContainsFunc(parts.Of(n.Broker()).Readiness(t.Context()), func(k admin.Check) bool { return k.Ready && strings.Contains(k.Message, c.task) }),
					} {
						if got != want {
							t.Errorf("the %s reports %s: got %v, want %v", view, c.task, got, want)
						}
					}
				}
				time.Sleep(90 * time.Second)
				expect(true)
				n.Disk().Heal()
				time.Sleep(20 * time.Second)
				expect(false)
			})
		})
	}
}
