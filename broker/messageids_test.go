package broker_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// publishIDs pipelines the records from..to-1, whose payloads are their IDs, and returns their receipts.
func publishIDs(t *testing.T, c *client.Client, name string, from, to int) (receipts []client.Receipt) {
	t.Helper()
	p, err := c.NewPublisher(streamOf(name), client.PublisherConfig{Idempotent: true, MaxBatchRecords: 7})
	testkit.Must(t, err)
	var pending []*client.Pending
	for i := from; i < to; i++ {
		next, err := p.Publish(t.Context(), client.Message{ID: strconv.Itoa(i), Payload: []byte(strconv.Itoa(i))})
		testkit.Must(t, err)
		pending = append(pending, next)
	}
	testkit.Must(t, p.Close(t.Context()))
	for _, next := range pending {
		receipt, err := next.Wait(t.Context())
		testkit.Must(t, err)
		receipts = append(receipts, receipt)
	}
	return receipts
}

// idHistory is the offset of each record that publishIDs has stored in a stream.
type idHistory struct {
	stream  string
	offsets []uint64
}

// extend publishes all earlier records again and ten new ones, and checks the receipts and the stream.
func (h *idHistory) extend(t *testing.T, c *client.Client) {
	t.Helper()
	for i, r := range publishIDs(t, c, h.stream, 0, len(h.offsets)+10) {
		if i == len(h.offsets) {
			h.offsets = append(h.offsets, r.Offset)
		} else if !r.Duplicate || r.Offset != h.offsets[i] {
			t.Fatalf("%s, record %d: got %+v, want a duplicate of offset %d", h.stream, i, r, h.offsets[i])
		}
	}
	var sub *client.Subscription
	testkit.Eventually(t, "the subscription starts", func() bool {
		var err error
		sub, err = c.Subscribe(t.Context(), streamOf(h.stream), client.SubscribeConfig{Start: client.Earliest()})
		return err == nil
	})
	defer func() { testkit.Must(t, sub.Close()) }()
	for i, offset := range h.offsets {
		if e, err := sub.Next(bounded(t)); err != nil || e.Offset != offset || string(e.Payload) != strconv.Itoa(i) {
			t.Fatalf("%s: got %q at offset %d, %v; want %d at %d", h.stream, e.Payload, e.Offset, err, i, offset)
		}
	}
}

// extendAcrossFailover calls extend through a forwarding broker and a relay before, during and after a power loss of the
// leader z. The delay must end while batches are in flight. When the function returns, z leads again.
func extendAcrossFailover(t *testing.T, c *hiddenCluster, delay time.Duration, extend func(*testing.T, *client.Client)) (forwarded, relayed *client.Client) {
	t.Helper()
	c.lead(c.z)
	forwarded = c.client()
	relayed = c.AddRelay("relay", []*simcluster.Node{c.a}).Start().Client()
	extend(t, forwarded)
	extend(t, relayed)
	c.Net.Delay("z", "a", 5*time.Millisecond, 0)
	killed := make(chan struct{})
	time.AfterFunc(delay, func() { c.z.PowerOff(); close(killed) })
	extend(t, forwarded)
	<-killed
	extend(t, relayed)
	c.z.Start()
	c.AwaitInSync()
	c.lead(c.z)
	return forwarded, relayed
}

func TestMessageIDsSurviveFailoverThroughForwardingAndARelay(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newHiddenCluster(t)
		c.create("s", "Quorum", 1)
		h := idHistory{stream: "s"}
		forwarded, _ := extendAcrossFailover(t, c, 12*time.Millisecond, h.extend)
		_, err := c.a.Broker().Admin().UpdateStream(bounded(t), named("s"), admin.StreamChange{Shards: new(uint32(3))})
		testkit.Must(t, err)
		h.extend(t, forwarded)
	})
}

func TestMessageIDsSurviveRestartsAndTrims(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, _, core := startCore(t)
		createStream(t, core, admin.StreamSpec{Name: named("memory"), Durability: "Memory"})
		h, memory := idHistory{stream: "s"}, idHistory{stream: "memory"}
		memory.extend(t, core.Client())
		memory.extend(t, core.Client())
		for _, stop := range []func(){core.Stop, core.Kill, core.PowerOff} {
			h.extend(t, core.Client())
			stop()
			core.Start()
		}
		c := core.Client()
		h.extend(t, c)
		_, err := c.Trim(ctx, streamOf("s"), client.Trim{Before: 30})
		testkit.Must(t, err)
		if r := publishIDs(t, c, "s", 3, 4)[0]; !r.Duplicate || r.Offset != 3 {
			t.Errorf("after a trim: %+v", r)
		}
		if r := publishIDs(t, c, "memory", 0, 1)[0]; r.Duplicate {
			t.Errorf("the ID of a lost Memory record is remembered: %+v", r)
		}
	})
}

func TestMessageIDsMoveWithTheirShard(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		f, h := newMoveFixture(t, admin.Retention{}), idHistory{stream: "s"}
		h.extend(t, f.client)
		m := f.begin()
		f.await("the move finishes", func() bool { return f.place().Owner == m.To })
		h.extend(t, f.client)
	})
}

func TestMixedRecordsOfOnePublisherKeepTheirOrder(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, _, core := startCore(t)
		c, next := core.Client(), 0
		for _, cfg := range []client.PublisherConfig{{}, {Idempotent: true}, {StopOnError: true}, {MaxBatchRecords: 5000, Linger: time.Second}} {
			p, err := c.NewPublisher(streamOf("s"), cfg)
			testkit.Must(t, err)
			for i := range 60 + wire.MaxBatchIDs {
				m := client.Message{Payload: []byte(strconv.Itoa(next))}
				if next++; i%3 > 0 || i > 50 {
					m.ID = string(m.Payload)
				}
				_, err := p.Publish(ctx, m)
				testkit.Must(t, err)
			}
			testkit.Must(t, p.Close(ctx))
		}
		sub, err := c.Subscribe(ctx, streamOf("s"), client.SubscribeConfig{Start: client.Earliest()})
		testkit.Must(t, err)
		for i := range next {
			if e, err := sub.Next(ctx); err != nil || string(e.Payload) != strconv.Itoa(i) {
				t.Fatalf("record %d is %q, %v", i, e.Payload, err)
			}
		}
	})
}

// An idempotent batch that follows a publish with IDs shares its commit, so it is recovered from the state log.
func TestIdempotentBatchBetweenMessageIDsSurvivesPowerLoss(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		_, _, core := startCore(t)
		const batches = 20
		for attempt := range 2 {
			f, err := core.Client().NewForwarder(streamOf("s"))
			testkit.Must(t, err)
			var sent sync.WaitGroup
			for i := range uint64(batches) {
				b := &client.Forward{Records: wire.RecordsOf(nil), Idempotent: i%2 == 1, Producer: 1, Sequence: i / 2, Done: func(offset uint64, err error) {
					if offset != i && i%2 == 1 || err != nil {
						t.Errorf("attempt %d, batch %d: offset %d, %v", attempt, i, offset, err)
					}
					sent.Done()
				}}
				if !b.Idempotent {
					b.Records.Meta = b.Records.Meta.Append(1, wire.Attributes{ID: fmt.Append(nil, i)})
				}
				sent.Add(1)
				f.Send(b)
			}
			sent.Wait()
			core.PowerOff()
			core.Start()
		}
	})
}

func TestMessageIDsRequireFinalization(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		core := newCluster(t).AddStandalone("core")
		markBaseline(t, core)
		createStream(t, core.Start(), admin.StreamSpec{Name: named("s")})
		c := core.Client()
		_, err := c.Publish(bounded(t), streamOf("s"), client.Message{ID: "0"})
		if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != wire.CodeFeatureNotEnabled || !strings.Contains(e.Message, "felix cluster finalize") {
			t.Fatalf("got %v", err)
		}
		_, err = core.Admin().Finalize(bounded(t), "")
		testkit.Must(t, err)
		if r := publishIDs(t, c, "s", 0, 1)[0]; r.Duplicate || r.Offset != 0 {
			t.Errorf("got %+v", r)
		}
	})
}

func TestIdempotencyKey(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t)
		core := c.AddStandalone("core", withHTTP).Start()
		createStream(t, core, admin.StreamSpec{Name: named("s")})
		for _, step := range []struct {
			keys []string
			want string
		}{
			{nil, `200 {"shard":0,"offset":0,"count":2}`},
			{[]string{"0"}, `200 {"shard":0,"offset":2,"count":2}`},
			{[]string{"0"}, `200 {"shard":0,"offset":2,"count":2,"duplicate":true}`},
			{[]string{`"0"`}, `200 {"shard":0,"offset":2,"count":2,"duplicate":true}`},
			{[]string{""}, `400`},
			{[]string{"a", "b"}, `400`},
			{[]string{strings.Repeat("x", wire.MaxMessageID+1)}, `400`},
			{[]string{strings.Repeat("x", wire.MaxMessageID)}, `200 {"shard":0,"offset":4,"count":2}`},
		} {
			r, err := http.NewRequestWithContext(bounded(t), "POST", core.Broker().HTTPURL()+"/v1/streams/dev/default/s/records?key=k", strings.NewReader("1\n2\n"))
			testkit.Must(t, err)
			r.Header, r.Close = http.Header{"Authorization": {"Bearer " + c.Token}, "Content-Type": {"application/x-ndjson"}, "Idempotency-Key": step.keys}, true
			response, err := c.HTTP().Transport.RoundTrip(r)
			testkit.Must(t, err)
			body, err := io.ReadAll(response.Body)
			testkit.Must(t, err)
			testkit.Must(t, response.Body.Close())
			if got := fmt.Sprintf("%d %s", response.StatusCode, body); !strings.HasPrefix(got, step.want) {
				t.Errorf("keys %q: got %s, want %s", step.keys, got, step.want)
			}
		}
		through := core.Client()
		if got := publishIDs(t, through, "s", 0, 1); !slices.Equal(got, []client.Receipt{{Offset: 2, HasOffset: true, Duplicate: true}}) {
			t.Errorf("the same ID from the Go client: %+v", got)
		}
		sub, err := through.Subscribe(bounded(t), streamOf("s"), client.SubscribeConfig{Start: client.At(3), Metadata: true})
		testkit.Must(t, err)
		if e, err := sub.Next(bounded(t)); err != nil || string(e.Metadata.Key) != "k" {
			t.Errorf("got %+v, %v; want the key k", e.Metadata, err)
		}
	})
}
