package fleet

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
)

// manyStreams returns a list response with n streams.
func manyStreams(n int) admin.StreamList {
	var list admin.StreamList
	for i := range n {
		s := admin.Stream{Spec: admin.StreamSpec{
			Name: admin.Name{Tenant: "some-team", Namespace: "default", Stream: fmt.Sprintf("orders-of-the-%d-customer", i)}, Shards: 3, Durability: "Quorum",
		}, Incarnation: "0123456789abcdef0123456789abcdef"}
		for k := range 3 {
			s.Shards = append(s.Shards, admin.Shard{Shard: uint32(k), Leader: "broker-0"})
		}
		list.Streams = append(list.Streams, s)
	}
	return list
}

// costOf returns the budget that a response consumes.
func costOf(t *testing.T, answer any) int64 {
	t.Helper()
	data, err := json.Marshal(answer)
	if err != nil {
		t.Fatal(err)
	}
	return (&countingBody{}).costOf(data)
}

func TestResponseCost(t *testing.T) {
	cost := costOf(t, manyStreams(10000))
	t.Logf("10,000 streams cost %d MiB", cost>>20)
	if cost > maxResponseCost {
		t.Errorf("10,000 streams cost %d, and %d may", cost, maxResponseCost)
	}
	status := admin.ClusterStatus{Brokers: make([]admin.ClusterBroker, 10), Groups: make([]admin.ClusterGroup, 64)}
	if cost := costOf(t, status); cost > unsharedResponseCost {
		t.Errorf("the status of 10 brokers and 64 groups costs %d, and is free up to %d", cost, unsharedResponseCost)
	}
	// A response that is small on the wire but large in memory is charged for its memory.
	const n = 1000
	small := `{"streams":[` + strings.Repeat("{},", n) + `{}]}`
	if cost := (&countingBody{}).costOf([]byte(small)); cost < n*entryCost {
		t.Errorf("%d empty streams cost %d", n, cost)
	}
	text := `{"message":"` + strings.Repeat(`{[\",`, n) + `"}`
	if cost := (&countingBody{}).costOf([]byte(text)); cost > byteCost*int64(len(text))+2*objectCost {
		t.Errorf("a text costs %d", cost)
	}
}

// A response is abandoned when its pages together exceed the limit, and its budget is released.
func TestOversizedResponsesAreAbandoned(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	streams, err := json.Marshal(manyStreams(1000).Streams)
	if err != nil {
		t.Fatal(err)
	}
	for name, hostile := range map[string]func(w io.Writer, page int) error{
		"one without an end": func(w io.Writer, _ int) error {
			_, err := io.WriteString(w, `{"streams":[`)
			for err == nil {
				_, err = io.WriteString(w, strings.Repeat("{},", 1<<12))
			}
			return err
		},
		"text without an end": func(w io.Writer, _ int) error {
			_, err := io.WriteString(w, `{"next":"`)
			for err == nil {
				_, err = io.WriteString(w, strings.Repeat("x", 1<<14))
			}
			return err
		},
		"pages without an end": func(w io.Writer, page int) error {
			_, err := fmt.Fprintf(w, `{"streams":%s,"next":"%d"}`, streams, page)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			var pages atomic.Int64
			pod := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				_ = hostile(w, int(pages.Add(1))) // fails once the client has disconnected
			}))
			defer pod.Close()
			var freeBytes atomic.Int64
			freeBytes.Store(sharedResponseBudget)
			ctx, release := withResponseBudget(t.Context(), &freeBytes)
			line := &http.Transport{}
			defer line.CloseIdleConnections()
			_, err := (&admin.Client{BaseURL: pod.URL, HTTP: &http.Client{Transport: countingTransport{line}}}).Streams(ctx, "", "")
			if !errors.Is(err, errResponseTooLarge) {
				t.Errorf("got %v", err)
			}
			if left := freeBytes.Load(); left < sharedResponseBudget-maxResponseCost || left == sharedResponseBudget {
				t.Errorf("%d are left meanwhile", left)
			}
			if release(); freeBytes.Load() != sharedResponseBudget {
				t.Errorf("%d are left afterwards", freeBytes.Load())
			}
		})
	}
}

// When the budget is exhausted, small responses are still read and large ones must be retried.
func TestSmallResponsesBypassExhaustedBudget(t *testing.T) {
	w := newTestCluster(t)
	f := w.fleet()
	f.freeBytes.Store(1000)
	w.start("metrics-0", admin.ClusterStatus{Cluster: "c"})
	c := w.cluster(f, w.ca.operator(), 1)
	if _, err := c.ClusterStatus(t.Context()); err != nil {
		t.Error(err)
	}
	w.answer("metrics-0", manyStreams(1000))
	if _, err := c.Streams(t.Context(), "", ""); !errors.Is(err, errBudgetExhausted) || !IsUnreachable(err) {
		t.Errorf("got %v", err)
	}
	f.freeBytes.Store(sharedResponseBudget)
	if all, err := c.Streams(t.Context(), "", ""); err != nil || len(all) != 1000 {
		t.Errorf("%d streams, %v", len(all), err)
	}
	if f.freeBytes.Load() != sharedResponseBudget {
		t.Errorf("%d are left", f.freeBytes.Load())
	}
}
