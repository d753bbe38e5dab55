package brokertest

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// Metric returns the value of a broker's series, or 0 if it is absent. series is `name` or `name{value}`, with the
// value of its only label.
func Metric(t *testing.T, b *simcluster.Node, series string) float64 {
	t.Helper()
	name, label, _ := strings.Cut(strings.TrimSuffix(series, "}"), "{")
	families, err := parts.Of(b.Broker()).Metrics.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() != name {
			continue
		}
		for _, m := range f.GetMetric() {
			switch {
			case label != "" && m.GetLabel()[0].GetValue() != label:
			case m.Histogram != nil:
				return float64(m.Histogram.GetSampleCount())
			case m.Counter != nil:
				return m.Counter.GetValue()
			default:
				return m.Gauge.GetValue()
			}
		}
	}
	return 0
}

// Holdings describes the replicas, leaderships and shards of a broker as on sees them. It is empty if there are none.
func Holdings(t *testing.T, on *simcluster.Node, node string) string {
	st := parts.Of(on.Broker()).Cluster.Status(t.Context())
	for _, b := range st.Brokers {
		if b.NodeID == node && b.Holds.Replicas+b.Holds.Leads+b.Holds.Shards > 0 {
			return fmt.Sprintf("%+v", b.Holds)
		}
	}
	return ""
}

// KnowsBufferSizes is set if a broker can read the effective sizes of its UDP buffers. Otherwise it reports 0.
const KnowsBufferSizes = runtime.GOOS == "linux"

// SteeredStatus returns the cluster's status as a node reports it.
func SteeredStatus(t *testing.T, n *simcluster.Node) *admin.ClusterStatus {
	t.Helper()
	st, err := n.Admin().ClusterStatus(t.Context())
	testkit.Must(t, err)
	return &st
}

// WantSteeringError checks that err is an admin error with the code, whose message contains text.
func WantSteeringError(t *testing.T, err error, code admin.Code, text string) {
	t.Helper()
	if e, ok := errors.AsType[*admin.Error](err); !ok || e.Code != code || !strings.Contains(e.Message, text) {
		t.Errorf("got %v, want %s with %q", err, code, text)
	}
}

// ConfigOf returns the configuration that a broker uses, with its defaults. It is not a copy.
func ConfigOf(b *broker.Broker) *broker.Config {
	cfg, _ := parts.Of(b).Config.(*broker.Config)
	return cfg
}
