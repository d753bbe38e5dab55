//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/test/kube/e2e/report"
)

// Runs 1,500 subscriptions through three relays while relays and the upstream leader are deleted. Every subscriber
// receives every record once and in order, and the upstream sends each record once per relay.
func TestRelayPool(t *testing.T) {
	long(t)
	b := shared(t)
	const relays, crowds, each = 3, 3, 500
	pool := b.newRelays(t, relays, nil)
	run := fmt.Sprintf("relays-%d", time.Now().UnixNano())
	var readers []*load
	for i := range crowds {
		readers = append(readers, pool.crowd(t, run, each, 5, fmt.Sprintf("%s-%d", pool.name, i%relays)))
	}
	measured("1,500 subscriptions through relays: open", awaitSubscriptions(t, crowds*each, readers...))
	if n := pool.sentOnceEach(t); n != relays {
		t.Errorf("somebody reads at %d relays of %d", n, relays)
	}

	before := pool.sent(t)
	l := pool.publishing(t, run)
	r := l.awaitAcks(t, 200, time.Minute)
	sent, at := pool.sent(t)-before, l.awaitAcks(t, 0, time.Minute)
	t.Logf("upstream has sent %.0f records when %d to %d were published", sent, r.Acked, at.Published)
	if sent > float64(relays*at.Published) {
		t.Errorf("upstream has sent %.0f records, and %d times %d were published", sent, relays, at.Published)
	}

	pool.replaceRelay(t, pool.name+"-1", nil)
	pool.sentOnceEach(t)
	l.awaitAcks(t, 50, time.Minute)
	pool.replaceRelay(t, pool.name+"-2", client.GracePeriodSeconds(1))
	l.awaitAcks(t, 50, time.Minute)
	t.Logf("%s the leader goes", clock(time.Now()))
	pool.core.deleteLeader(t, nil)
	l.awaitAcks(t, 200, 2*time.Minute)
	pool.sentOnceEach(t)

	r = l.finish(t)
	for _, wrong := range r.Wrong() {
		t.Errorf("publishers: %s", wrong)
	}
	if r.Acked != r.Published {
		t.Errorf("%d of %d records are acknowledged", r.Acked, r.Published)
	}
	var pause report.Pause
	var read, resumed uint64
	for _, c := range readers {
		is := c.caughtUp(t, r.Published)
		if is.Crowd.Before > 0 {
			t.Errorf("a reader that was there from the beginning lacks the first %d records", is.Crowd.Before)
		}
		if want := r.Published * each; is.Received != want {
			t.Errorf("%d records read by %d readers, want %d", is.Received, each, want)
		}
		if is.ReadPause.Longest > pause.Longest {
			pause = is.ReadPause
		}
		read, resumed = read+is.Received, resumed+is.Resumed
	}
	line := fmt.Sprintf("%d records published, %d read; longest pause: publish %s (%s), read %s (%s); %d resumed", r.Published, read,
		r.PublishPause.Longest.Round(time.Millisecond), clock(r.PublishPause.Began),
		pause.Longest.Round(time.Millisecond), clock(pause.Began), resumed)
	t.Log(line)
	measured("1,500 subscriptions through relays, of which one is deleted and one killed, and the leader deleted", line)
}

// sent returns the number of records that the upstream has sent.
func (p *relayPool) sent(t *testing.T) float64 {
	t.Helper()
	sums, err := p.core.metricByPod(suiteCtx, "felix_egress_records_total")
	if err != nil {
		t.Fatal(err)
	}
	return total(sums)
}

// sentOnceEach waits until the upstream has exactly one subscription per relay with subscribers, and returns their
// number. The subscription of a deleted relay ends only when its loss is detected.
func (p *relayPool) sentOnceEach(t *testing.T) (relays int) {
	t.Helper()
	eventually(t, time.Minute, "one subscription upstream for each relay", func(ctx context.Context) error {
		there, err := p.core.metricByPod(ctx, "felix_subscriptions")
		if err != nil {
			return err
		}
		here, err := p.metricByPod(ctx, "felix_subscriptions")
		if err != nil {
			return err
		}
		relays = 0
		for _, readers := range here {
			if readers > 0 {
				relays++
			}
		}
		if relays == 0 || int(total(there)) != relays {
			return fmt.Errorf("brokers upstream say %v, the relays have %v", there, here)
		}
		t.Logf("%s subscriptions upstream %v, of relays %v", clock(time.Now()), there, here)
		return nil
	})
	return relays
}

// clock formats a time of day, for comparing client logs with the test's actions.
func clock(at time.Time) string { return at.UTC().Format("15:04:05.0") }

// replaceRelay deletes a relay's pod and waits for its replacement.
func (p *relayPool) replaceRelay(t *testing.T, name string, how client.DeleteOption) {
	t.Helper()
	before := p.podIDs(t)
	t.Logf("%s %s goes", clock(time.Now()), name)
	var options []client.DeleteOption
	if how != nil {
		options = append(options, how)
	}
	if err := kube.Delete(suiteCtx, &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: p.namespace, Name: name}}, options...); err != nil {
		t.Fatal(err)
	}
	eventually(t, 2*time.Minute, "another relay in its place", func(context.Context) error {
		if now := p.podIDs(t)[name]; now == "" || now == before[name] {
			return errors.New("it is not there")
		}
		return nil
	})
	p.relaysAt(t, len(before), 2*time.Minute)
	if n := p.replaced(t, before); n != 1 {
		t.Errorf("%d relays were replaced, and one was deleted", n)
	}
}
