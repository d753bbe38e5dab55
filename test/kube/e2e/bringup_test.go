//go:build e2e

package e2e

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/test/kube/e2e/report"
)

// Measures the time from apply to Ready, and to the first acknowledged publish of a client that started at the same
// time.
func TestApplyToFirstPublish(t *testing.T) {
	if sharedBroker.b != nil {
		t.Fatal("this test measures how the shared brokers are made, so it has to be the first one")
	}
	b, err := newBroker(suiteCtx, "felix-e2e")
	if err != nil {
		t.Fatal(err)
	}
	l := b.startLoad(t, nil)
	sharedBroker.once.Do(func() {
		sharedBroker.b = b
		sharedBroker.ready, sharedBroker.err = until(3*time.Minute, b.ready)
	})
	if sharedBroker.err != nil {
		kube.saveDiagnostics(title(t))
		t.Fatal(sharedBroker.err)
	}
	ready := time.Since(b.applied)
	measured("from apply to Ready=True of broker and stream", ready)
	first := l.awaitAcks(t, 1, time.Minute).FirstAck.Sub(b.applied)
	measured("from apply to the first acknowledged publish", first)
	t.Logf("Ready after %s, first acknowledged publish after %s", ready.Round(100*time.Millisecond), first.Round(100*time.Millisecond))
	testkit.TimeLimit(t, "readiness and the first publish", max(ready, first), time.Minute)
	b.settled(t, 3, 2*time.Minute)
	measured("from apply to everything in sync", time.Since(b.applied))
	for name, p := range b.pods(t) {
		for _, c := range p.Status.ContainerStatuses {
			if c.RestartCount > 0 {
				t.Errorf("%s was restarted %d times", name, c.RestartCount)
			}
		}
	}
	l.during(t, "nothing happens", func() {})
}

// RBAC determines the permissions of a token's ServiceAccount.
func TestPermissions(t *testing.T) {
	b := shared(t)
	for account, verbs := range map[string][]string{"nobody": nil, "reader": {"subscribe"}, "writer": {"publish", "subscribe"}} {
		if err := b.grant(suiteCtx, account, verbs...); err != nil {
			t.Fatal(err)
		}
	}
	foreign := func(p *corev1.Pod) {
		p.Spec.Volumes[0].Projected.Sources[0].ServiceAccountToken.Audience = "felix.dev/elsewhere/main"
	}
	kafka := func(mechanism string) []string {
		return []string{"--once", "50", "--kafka", mechanism, "--kafka-addr", b.kafkaAddress(t)}
	}
	tests := []struct {
		name, account string
		change        func(*corev1.Pod)
		args          []string
		refusal       string
		acked         uint64
	}{
		{name: "may publish and read", account: "writer", args: []string{"--once", "50"}, acked: 50},
		{name: "may read", account: "reader", args: []string{"--once", "1", "--read-only"}},
		{name: "may read and not publish", account: "reader", args: []string{"--once", "1"}, refusal: "forbidden"},
		{name: "may do nothing", account: "nobody", args: []string{"--once", "1"}, refusal: "forbidden"},
		{name: "Kafka with PLAIN", account: "writer", args: kafka("PLAIN"), acked: 50},
		{name: "Kafka with OAUTHBEARER", account: "writer", args: kafka("OAUTHBEARER"), acked: 50},
		{name: "Kafka without publish", account: "reader", args: kafka("PLAIN"), refusal: "TOPIC_AUTHORIZATION_FAILED"},
		{name: "a token for other brokers", account: "writer", change: foreign, args: []string{"--once", "1", "--patience", "15s"}, refusal: "unauthenticated"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := b.once(t, tt.account, tt.change, tt.args...)
			if r.Refusal != tt.refusal || r.Acked != tt.acked || (tt.refusal == "") != (r.Failed == "") {
				t.Errorf("refusal %q, %d acknowledged, failed: %q; want refusal %q, %d acknowledged", r.Refusal, r.Acked, r.Failed, tt.refusal, tt.acked)
			}
			if lost := (report.Report{Lost: r.Lost, AuditLost: r.AuditLost, Acked: 1}).Wrong(); len(lost) > 0 {
				t.Error(lost)
			}
		})
	}
}
