package felixstream

import (
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/fleet"
	"felix.dev/felix/controllers/fleet/fleettest"
)

const (
	defaultSettings = "maxAttempts 15, backoff 1s, maxBackoff 1m0s, visibility 30s, ordered false"
	billingSettings = "maxAttempts 3, backoff 2s, maxBackoff 5m0s, visibility 45s, ordered true"
)

var (
	audit   = v1alpha1.ConsumerGroup{Name: "audit"}
	billing = v1alpha1.ConsumerGroup{
		Name: "billing", MaxAttempts: 3, Ordered: true, Backoff: &metav1.Duration{Duration: 2 * time.Second},
		MaxBackoff: &metav1.Duration{Duration: 5 * time.Minute}, Visibility: &metav1.Duration{Duration: 45 * time.Second},
	}
)

func withGroups(groups ...v1alpha1.ConsumerGroup) func(*v1alpha1.FelixStream) {
	return func(s *v1alpha1.FelixStream) { s.Spec.Groups = new(append([]v1alpha1.ConsumerGroup{}, groups...)) }
}

// wantGroup fails unless a group of the stream "orders" has the settings, or is missing and want is empty.
func wantGroup(t *testing.T, sim *fleettest.Sim, group, want string) {
	t.Helper()
	got := ""
	settings, err := sim.GroupSettings(t.Context(), orders, group)
	if err == nil {
		got = formatGroup(settings)
	}
	if got != want {
		t.Errorf("group %s: got %q (%v), want %q", group, got, err, want)
	}
}

// wantNoWrites fails if a restarted operator writes to the API server or the brokers, or records an event.
func (w *testEnv) wantNoWrites(sim *fleettest.Sim) {
	w.t.Helper()
	w.restart()
	w.count()
	sim.ResetCounts()
	events := w.heard.all()
	w.reconcile("orders")
	if n, calls := w.count(), sim.Counts(); n != 0 || calls.Writes != 0 || w.heard.all() != events {
		w.t.Errorf("got %d API writes, calls %v and events %q", n, calls.Calls, w.heard.all())
	}
}

func TestGroupLifecycle(t *testing.T) {
	w := newTestEnv(t, newBroker(), newStream(withGroups(billing, audit)))
	sim := w.brokers(3)
	w.reconcile("orders")
	w.wantReason("orders", v1alpha1.ConditionGroupsApplied, v1alpha1.ReasonApplied)
	wantGroup(t, sim, "billing", billingSettings)
	wantGroup(t, sim, "audit", defaultSettings)
	want := []v1alpha1.ConsumerGroupStatus{
		{Name: "billing", MaxAttempts: 3, Backoff: "2s", MaxBackoff: "5m0s", Visibility: "45s", Ordered: true, Applied: groupHash(billing)},
		{Name: "audit", MaxAttempts: 15, Backoff: "1s", MaxBackoff: "1m0s", Visibility: "30s", Applied: groupHash(audit)},
	}
	if got := w.stream("orders").Status.Groups; !slices.Equal(got, want) {
		t.Errorf("got status %+v, want %+v", got, want)
	}
	w.wantNoWrites(sim)

	// Removed fields return to their defaults.
	w.edit("orders", withGroups(v1alpha1.ConsumerGroup{Name: "billing"}))
	w.reconcile("orders")
	wantGroup(t, sim, "billing", defaultSettings)
	w.edit("orders", withGroups(billing))
	w.reconcile("orders")

	// Removed entries leave their groups unchanged.
	w.edit("orders", withGroups())
	w.reconcile("orders")
	wantGroup(t, sim, "billing", billingSettings)
	wantGroup(t, sim, "audit", defaultSettings)
	if got := w.stream("orders").Status; len(got.Groups) != 0 || meta.FindStatusCondition(got.Conditions, v1alpha1.ConditionGroupsApplied) != nil {
		t.Errorf("got status %+v", got)
	}

	// An entry that matches an existing group causes no event.
	w.edit("orders", withGroups(billing))
	w.reconcile("orders")
	if got := w.heard.all(); got != "StreamCreated GroupCreated GroupCreated GroupChanged GroupChanged SettingsKept" {
		t.Errorf("got events %q", got)
	}
}

func TestGroupDriftFollowsPolicy(t *testing.T) {
	w := newTestEnv(t, newBroker(), newStream(withGroups(billing, audit), func(s *v1alpha1.FelixStream) { s.Spec.DriftPolicy = v1alpha1.DriftReport }))
	sim := w.brokers(3)
	w.reconcile("orders")
	// An outage must not erase what the brokers confirmed.
	sim.SetUnreachable(true)
	w.reconcile("orders")
	sim.SetUnreachable(false)
	sim.DropConsumerGroup(orders, "billing")
	if _, err := sim.ApplyGroup(t.Context(), orders, "audit", groupConfig(billing)); err != nil {
		t.Fatal(err)
	}
	w.reconcile("orders")
	w.wantReason("orders", v1alpha1.ConditionGroupsApplied, v1alpha1.ReasonDrifted)
	wantGroup(t, sim, "billing", "")
	wantGroup(t, sim, "audit", billingSettings)
	w.wantNoWrites(sim)

	w.edit("orders", func(s *v1alpha1.FelixStream) { s.Spec.DriftPolicy = v1alpha1.DriftCorrect })
	w.reconcile("orders")
	w.wantReason("orders", v1alpha1.ConditionGroupsApplied, v1alpha1.ReasonApplied)
	wantGroup(t, sim, "billing", billingSettings)
	wantGroup(t, sim, "audit", defaultSettings)
	if got := w.heard.all(); !strings.HasSuffix(got, "GroupRecreated DriftCorrected") {
		t.Errorf("got events %q", got)
	}
}

func TestGroupErrorsDoNotBlockTheStream(t *testing.T) {
	for _, tc := range []struct {
		name, call, reason string
		err                error
		retry              bool
	}{
		{"earlier release", "GroupSettings", v1alpha1.ReasonNotSupported, &admin.Error{Code: admin.CodeNotFound, Message: "no such path: /v1/streams/a/b/c/groups/d"}, false},
		{"not finalized", "GroupSettings", v1alpha1.ReasonNotSupported, &admin.Error{Code: admin.CodeRefused, Detail: &admin.Detail{Reason: admin.ReasonNotFinalized}}, false},
		{"feature not enabled", "ApplyGroup", v1alpha1.ReasonNotSupported, &admin.Error{Code: "feature_not_enabled"}, false},
		{"too many groups", "ApplyGroup", v1alpha1.ReasonFailed, &admin.Error{Code: admin.CodeLimitExceeded}, false},
		{"no leader", "GroupSettings", v1alpha1.ReasonBrokerNotReady, &admin.Error{Code: admin.CodeShardUnavailable}, true},
		{"timeout", "ApplyGroup", v1alpha1.ReasonBrokerNotReady, &fleet.UnreachableError{}, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := newTestEnv(t, newBroker(), newStream(withGroups(billing, audit)))
			sim := w.brokers(3)
			sim.Refuse(tc.call, tc.err)
			w.reconcile("orders")
			w.edit("orders", full)
			w.reconcile("orders")
			w.wantReason("orders", v1alpha1.ConditionGroupsApplied, tc.reason)
			w.wantReason("orders", v1alpha1.ConditionReady, v1alpha1.ReasonServing)
			w.wantReason("orders", v1alpha1.ConditionConfigApplied, v1alpha1.ReasonApplied)
			w.count()
			if after := w.reconcile("orders"); after == 0 || (after == w.r.cfg.RetryInterval) != tc.retry {
				t.Errorf("requeued after %s, want retry %t", after, tc.retry)
			}
			if n := w.count(); n != 0 {
				t.Errorf("an unchanged error caused %d API writes", n)
			}
			if tc.call == "GroupSettings" {
				w.wantNoWrites(sim)
			}
			sim.Refuse(tc.call, nil)
			w.reconcile("orders")
			w.wantReason("orders", v1alpha1.ConditionGroupsApplied, v1alpha1.ReasonApplied)
			wantGroup(t, sim, "billing", billingSettings)
		})
	}
}

func TestRejectedGroupDoesNotBlockOthers(t *testing.T) {
	w := newTestEnv(t, newBroker(), newStream(withGroups(billing)))
	sim := w.brokers(3)
	w.reconcile("orders")
	invalid := billing
	invalid.Backoff = &metav1.Duration{Duration: time.Hour}
	w.edit("orders", withGroups(invalid, audit))
	w.reconcile("orders")
	c := meta.FindStatusCondition(w.stream("orders").Status.Conditions, v1alpha1.ConditionGroupsApplied)
	if c == nil || c.Reason != v1alpha1.ReasonInvalid || !strings.Contains(c.Message, `"billing"`) || !strings.Contains(c.Message, "maximum backoff") {
		t.Errorf("got %+v", c)
	}
	wantGroup(t, sim, "billing", billingSettings)
	wantGroup(t, sim, "audit", defaultSettings)
}

func TestGroupsOfAnotherOwnersStreamAreUntouched(t *testing.T) {
	w := newTestEnv(t, newBroker(), newStream(withGroups(billing)))
	sim := w.brokers(3)
	spec := desiredSpec(w.stream("orders"))
	spec.Owner = admin.Owner{}
	if _, err := sim.Make(spec); err != nil {
		t.Fatal(err)
	}
	w.reconcile("orders")
	w.wantReason("orders", v1alpha1.ConditionGroupsApplied, v1alpha1.ReasonAlreadyExists)
	wantGroup(t, sim, "billing", "")
}

func TestGroupStartIsSentButIsNotASetting(t *testing.T) {
	latest := v1alpha1.ConsumerGroup{Name: "audit", Start: "Latest"}
	if got := groupConfig(latest).Start; got != "latest" || groupHash(latest) != groupHash(audit) {
		t.Errorf("got start %q and hashes %s and %s", got, groupHash(latest), groupHash(audit))
	}
}
