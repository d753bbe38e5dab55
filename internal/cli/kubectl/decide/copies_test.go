package decide

import (
	"slices"
	"strings"
	"testing"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

func TestDiagnosisNamesSurvivingCopiesBeforeAnyDeletion(t *testing.T) {
	lostStream := newSnapshot("uuu", true)
	lostStream.Cluster.LostStreams = []string{"orders"}
	lostStream.Cluster.Brokers[1].Facts = &admin.BrokerFacts{RetainedCopies: 1}
	lostStream.Broker.Spec.Backup = &v1alpha1.Backup{}
	lostStream.Broker.Spec.Backup.Destination.URL = "s3://bucket"
	inMemory := newSnapshot("ugg", false)
	inMemory.Broker.Spec.Storage = nil
	for name, c := range map[string]struct {
		s        *Snapshot
		deletion string
		before   []string
	}{
		"lost stream":   {lostStream, "Delete the stream", []string{"old volume", "has old copies", "standby", "s3://bucket"}},
		"majority down": {newSnapshot("uaa", false), "--recreate", []string{"bring back", "--survivor", "standby", "backup"}},
		"majority lost": {newSnapshot("ugg", false), "--recreate", []string{"still exists", "--survivor", "standby", "backup"}},
		"no volumes":    {inMemory, "kubectl delete pods", []string{"still running", "standby"}},
	} {
		text := strings.Join(Diagnose(c.s).Options, "\n")
		first, _, found := strings.Cut(text, c.deletion)
		for _, want := range c.before {
			if !found || !strings.Contains(first, want) {
				t.Errorf("Diagnose with %s: got\n%s\nwant %q before %q", name, text, want, c.deletion)
			}
		}
	}
}

func TestGiveUpCountsOldCopiesAsLost(t *testing.T) {
	s := newSnapshot("uua", true)
	s.Owned = map[string][]string{}
	s.Claims[2].Spec.VolumeName = "pv-2"
	s.Cluster.Brokers[2].Facts = &admin.BrokerFacts{UnconfirmedCopies: 1, RetainedCopies: 1}
	g, err := PlanGiveUp(s, "felix-2")
	if got := strings.Join(g.Losses, "\n"); err != nil || strings.Contains(got, "no records") || !strings.Contains(got, "2 moved shards") {
		t.Errorf("losses of PlanGiveUp: got %q, %v, want the old copies of 2 moved shards", got, err)
	}
	if !slices.ContainsFunc(g.Alternatives, func(a string) bool { return strings.Contains(a, "kubectl patch pv pv-2 ") }) {
		t.Errorf("alternatives of PlanGiveUp: got %q, want the command that retains pv-2", g.Alternatives)
	}
}

func TestRecreateNamesSurvivingCopies(t *testing.T) {
	r, err := PlanRecreate(newSnapshot("ugg", false))
	got := strings.Join(r.Alternatives, "\n")
	for _, want := range []string{"--survivor felix-0", "standby", "backup", "felix export"} {
		if err != nil || !strings.Contains(got, want) {
			t.Errorf("alternatives of PlanRecreate: got %q, %v, want them to contain %q", got, err, want)
		}
	}
}
