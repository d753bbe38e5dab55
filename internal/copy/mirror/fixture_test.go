package mirror

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/format/logpage"
	"felix.dev/felix/internal/format/mirrorstatus"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

var (
	ordersName   = nameOf("orders")
	ordersStream = client.Stream{Namespace: "default", Name: "orders"}
)

func nameOf(stream string) admin.Name {
	return admin.Name{Tenant: simcluster.Tenant, Namespace: "default", Stream: stream}
}

// region is a standalone broker in simulated time.
type region struct {
	*simcluster.Node

	t   *testing.T
	api *admin.Client
}

// withRegions runs a test in which east has the stream "orders" with three records.
func withRegions(t *testing.T, test func(t *testing.T, east, west *region)) {
	t.Helper()
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.New(t, testkit.Seed(t))
		start := func(name string) *region {
			r := &region{Node: c.AddStandalone(name).Start(), t: t}
			r.api = r.Admin()
			r.api.HTTP.Transport = &http.Transport{DialContext: c.Net.Host(simcluster.ClientHost).DialContext, MaxIdleConnsPerHost: Connections}
			t.Cleanup(r.api.HTTP.CloseIdleConnections)
			return r
		}
		east := start("east")
		east.create(admin.StreamSpec{Name: ordersName})
		east.publish("a", "b", "c")
		test(t, east, start("west"))
	})
}

func (r *region) create(spec admin.StreamSpec) {
	r.t.Helper()
	_, _, err := r.api.CreateStream(r.t.Context(), spec, "")
	testkit.Must(r.t, err)
}

func (r *region) publish(payloads ...string) {
	r.t.Helper()
	testkit.Must(r.t, r.tryPublish(payloads...))
}

func (r *region) tryPublish(payloads ...string) error {
	c := r.Client()
	defer c.Close()
	p, err := c.NewPublisher(ordersStream, client.PublisherConfig{})
	if err != nil {
		return err
	}
	defer p.Close(r.t.Context())
	for _, payload := range payloads {
		pending, err := p.Publish(r.t.Context(), client.Message{Key: []byte(payload[:1]), Payload: []byte(payload)})
		if err == nil {
			_, err = pending.Wait(r.t.Context())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// records describes every record of "orders".
func (r *region) records(ctx context.Context) (all []string, _ error) {
	st, err := r.api.Stream(ctx, ordersName)
	if err != nil {
		return nil, err
	}
	for i, shard := range st.Shards {
		for from := shard.OldestOffset; from < shard.NextOffset; {
			page, err := r.api.ReadLog(ctx, sourceRef(&st, i), from)
			records, _ := logpage.Parse(page.Records)
			if len(records) == 0 {
				return nil, fmt.Errorf("read offset %d: no records: %w", from, err)
			}
			for _, record := range records {
				events, _ := logpage.Events(&record)
				for j, payload := range events.All() {
					all = append(all, fmt.Sprintf("%d/%d at %d: %.8s", i, record.Base+uint64(j), record.TimeMicros, payload))
				}
				from = record.Next()
			}
		}
	}
	return all, nil
}

func (r *region) awaitRecordsOf(source *region) {
	r.t.Helper()
	want, err := source.records(r.t.Context())
	testkit.Must(r.t, err)
	testkit.Retry(r.t, "copy", 250*time.Millisecond, func(ctx context.Context) error {
		got, err := r.records(ctx)
		if diff := cmp.Diff(want, got); err == nil && diff != "" {
			err = fmt.Errorf("records (-want +got):\n%s", diff)
		}
		return err
	})
}

func (r *region) mirrorOf(source *region) *Mirror { return &Mirror{Source: source.api, Target: r.api} }

// running is a mirror process.
type running struct {
	t      *testing.T
	report func() mirrorstatus.Report
	stop   func()
}

func (r *region) follow(source *region, streams ...admin.Name) running {
	m, started := r.mirrorOf(source), make(chan func() mirrorstatus.Report, 1)
	m.Streams = streams
	m.Started = func(report func() mirrorstatus.Report) { started <- report }
	ctx, cancel := context.WithCancel(r.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := m.Run(ctx); err != nil {
			r.t.Errorf("run: got %v, want nil", err)
		}
	})
	r.t.Cleanup(wg.Wait)
	return running{r.t, <-started, func() { cancel(); wg.Wait() }}
}

func (r *region) copyOnce(source *region) {
	r.t.Helper()
	defer r.follow(source).stop()
	r.awaitRecordsOf(source)
}

// await waits until the first stream has a state, and a reason that contains the given text.
func (p running) await(state mirrorstatus.State, reason string) {
	p.t.Helper()
	testkit.Retry(p.t, "status", 250*time.Millisecond, func(context.Context) error {
		if s := p.report().Streams; len(s) == 0 || s[0].State != state || !strings.Contains(s[0].Reason, reason) {
			return fmt.Errorf("got %+v, want %s because %q", s, state, reason)
		}
		return nil
	})
}

func wantFailure(t *testing.T, operation string, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("%s: got %v, want an error with %q", operation, err, text)
	}
}

type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// observed returns a view of the region whose admin client calls before ahead of each request.
func (r *region) observed(before func(*http.Request)) *region {
	api := *r.api
	api.HTTP = &http.Client{Transport: roundTripFunc(func(req *http.Request) (*http.Response, error) {
		before(req)
		return r.api.HTTP.Transport.RoundTrip(req)
	})}
	return &region{r.Node, r.t, &api}
}
