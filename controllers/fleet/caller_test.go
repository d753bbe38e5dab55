package fleet

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/admin"
)

func TestCallFailsOverToNextBroker(t *testing.T) {
	draining := &admin.Error{Code: admin.CodeDraining, Message: "m", Retry: admin.RetryNow}
	refused := &admin.Error{Code: admin.CodeRefused, Message: "no", Retry: admin.RetryFatal}
	for _, tc := range []struct {
		name    string
		answers []any // nil if the pod does not exist
		want    []string
		next    []string
		code    admin.Code
		nobody  bool
	}{
		{name: "the first", answers: []any{"ok", "ok"}, want: []string{"metrics-0"}, next: []string{"metrics-0"}},
		{name: "the first is not there", answers: []any{nil, "ok"}, want: []string{"metrics-1"}, next: []string{"metrics-1"}},
		{name: "the first is in trouble", answers: []any{draining, "ok"}, want: []string{"metrics-0", "metrics-1"}, next: []string{"metrics-1"}},
		{name: "a refusal is an answer", answers: []any{refused, "ok"}, want: []string{"metrics-0"}, next: []string{"metrics-0"}, code: admin.CodeRefused},
		{name: "all in trouble", answers: []any{draining, nil}, want: []string{"metrics-0"}, next: []string{"metrics-0"}, code: admin.CodeDraining},
		{name: "nobody", answers: []any{nil, nil}, nobody: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := newTestCluster(t)
			for i, answer := range tc.answers {
				if answer != nil {
					w.start(PodNames("metrics", 2)[i], answerOf(answer))
				}
			}
			c := w.cluster(w.fleet(), w.ca.operator(), 2)
			err := c.BalanceLeaders(t.Context(), "r")
			e, answered := errors.AsType[*admin.Error](err)
			if answered != (tc.code != "") || answered && e.Code != tc.code || IsUnreachable(err) != tc.nobody || (err != nil) != (tc.nobody || answered) {
				t.Errorf("got error %v", err)
			}
			if diff := cmp.Diff(tc.want, w.order()); diff != "" {
				t.Errorf("asked (-want +got)\n%s", diff)
			}
			_ = c.BalanceLeaders(t.Context(), "r")
			if diff := cmp.Diff(tc.next, w.order()); diff != "" {
				t.Errorf("asked the next time (-want +got)\n%s", diff)
			}
		})
	}
}

func TestCancelledCallKeepsThePreferredBroker(t *testing.T) {
	w := newTestCluster(t)
	for _, pod := range PodNames("metrics", 2) {
		w.start(pod, answerOf("ok"))
	}
	c := w.cluster(w.fleet(), w.ca.operator(), 2)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if cancelled, next := c.BalanceLeaders(ctx, "r"), c.BalanceLeaders(t.Context(), "r"); cancelled == nil || next != nil {
		t.Fatalf("BalanceLeaders: got %v and then %v, want only the cancelled call to fail", cancelled, next)
	}
	if diff := cmp.Diff([]string{"metrics-0"}, w.order()); diff != "" {
		t.Errorf("pods called after a cancellation (-want +got)\n%s", diff)
	}
}

// answerOf returns a pod's response, which is an error or a success.
func answerOf(v any) any {
	if e, ok := v.(*admin.Error); ok {
		return e
	}
	return nil
}

func TestClusterStatusPrefersBrokerWithLeader(t *testing.T) {
	w := newTestCluster(t)
	w.start("metrics-0", admin.ClusterStatus{Cluster: "c", Asked: "metrics-0", Problem: "nobody leads"})
	w.start("metrics-1", admin.ClusterStatus{Cluster: "c", Asked: "metrics-1"})
	c := w.cluster(w.fleet(), w.ca.operator(), 2)
	st, err := c.ClusterStatus(t.Context())
	if err != nil || st.Asked != "metrics-1" {
		t.Errorf("got %+v, %v", st, err)
	}
	// Quorum loss is reported as such, not as unreachable brokers.
	w.answer("metrics-1", admin.ClusterStatus{Cluster: "c", Asked: "metrics-1", Problem: "nobody leads"})
	st, err = c.ClusterStatus(t.Context())
	if err != nil || st.Problem == "" {
		t.Errorf("got %+v, %v", st, err)
	}
	w.answer("metrics-0", &admin.Error{Code: admin.CodeNotFound, Message: "it is alone"})
	w.answer("metrics-1", &admin.Error{Code: admin.CodeNotFound, Message: "it is alone"})
	if _, err = c.ClusterStatus(t.Context()); !errors.Is(err, &admin.Error{Code: admin.CodeNotFound}) {
		t.Errorf("got %v", err)
	}
}

func TestClusterStatusPrefersAMemberToAnEmptyBroker(t *testing.T) {
	w := newTestCluster(t)
	w.start("metrics-0", admin.ClusterStatus{Asked: "metrics-0", Problem: "not joined"})
	w.start("metrics-1", admin.ClusterStatus{Cluster: "c", Asked: "metrics-1", Problem: "no leader", Groups: make([]admin.ClusterGroup, 1)})
	st, err := w.cluster(w.fleet(), w.ca.operator(), 2).ClusterStatus(t.Context())
	if err != nil || st.Asked != "metrics-1" {
		t.Errorf("ClusterStatus = %+v, %v; want the status of metrics-1", st, err)
	}
}

func TestUnreachableErrorNamesFewOfMany(t *testing.T) {
	e := &UnreachableError{Broker: metrics}
	for _, pod := range PodNames("metrics", 99) {
		e.Attempts = append(e.Attempts, Attempt{Pod: pod, Err: errors.New("connection refused")})
	}
	want := "no broker of team/metrics responded: metrics-0: connection refused; metrics-1: connection refused; " +
		"metrics-2: connection refused; and 96 more"
	if diff := cmp.Diff(want, e.Error()); diff != "" {
		t.Error(diff)
	}
	if !strings.Contains((&UnreachableError{Broker: metrics}).Error(), "team/metrics") || len(e.Unwrap()) != 99 {
		t.Errorf("got %v", e)
	}
}
