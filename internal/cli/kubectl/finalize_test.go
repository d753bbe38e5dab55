package kubectl

import (
	"strings"
	"testing"

	"felix.dev/felix/broker/admin"
)

func (w *testEnv) awaitsFinalization() {
	c := cluster()
	c.Format = &admin.FormatVersions{Finalized: 6, Supported: 7}
	w.Brokers.Set(c, nil, nil)
}

func TestFinalize(t *testing.T) {
	w := newTestEnv(t)
	w.fails("runs a release without finalization", "finalize")
	w.awaitsFinalization()
	if out := w.ok("status"); !strings.Contains(out, "format version: 6 finalized, 7 supported") {
		t.Errorf("status lacks the versions:\n%s", out)
	}
	b := w.broker()
	b.Status.UpdatedReplicas--
	w.put(b)
	w.fails("wait for the rollout", "finalize")
	if calls := w.Brokers.Calls(); len(calls) > 0 {
		t.Fatalf("a refused command called %q", calls)
	}
	b.Status.UpdatedReplicas++
	w.put(b)
	if out := w.ok("finalize", "felix"); out != "format version: 7 finalized, 7 supported\n" {
		t.Errorf("output %q", out)
	}
}
