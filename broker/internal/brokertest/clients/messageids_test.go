package clients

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
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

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
		h := brokertest.IDHistory{Stream: "s"}
		forwarded, _ := extendAcrossFailover(t, c, 12*time.Millisecond, h.Extend)
		_, err := c.a.Broker().Admin().UpdateStream(brokertest.Bounded(t), brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(3))})
		testkit.Must(t, err)
		h.Extend(t, forwarded)
	})
}

func TestMessageIDsSurviveRestartsAndTrims(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, _, core := brokertest.StartCore(t)
		brokertest.CreateStream(t, core, admin.StreamSpec{Name: brokertest.Named("memory"), Durability: "Memory"})
		h, memory := brokertest.IDHistory{Stream: "s"}, brokertest.IDHistory{Stream: "memory"}
		memory.Extend(t, core.Client())
		memory.Extend(t, core.Client())
		for _, stop := range []func(){core.Stop, core.Kill, core.PowerOff} {
			h.Extend(t, core.Client())
			stop()
			core.Start()
		}
		c := core.Client()
		h.Extend(t, c)
		_, err := c.Trim(ctx, brokertest.StreamOf("s"), client.Trim{Before: 30})
		testkit.Must(t, err)
		if r := brokertest.PublishIDs(t, c, "s", 3, 4)[0]; !r.Duplicate || r.Offset != 3 {
			t.Errorf("after a trim: %+v", r)
		}
		if r := brokertest.PublishIDs(t, c, "memory", 0, 1)[0]; r.Duplicate {
			t.Errorf("the ID of a lost Memory record is remembered: %+v", r)
		}
	})
}

func TestMixedRecordsOfOnePublisherKeepTheirOrder(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, _, core := brokertest.StartCore(t)
		c, next := core.Client(), 0
		for _, cfg := range []client.PublisherConfig{{}, {Idempotent: true}, {StopOnError: true}, {MaxBatchRecords: 5000, Linger: time.Second}} {
			p, err := c.NewPublisher(brokertest.StreamOf("s"), cfg)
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
		sub, err := c.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.Earliest()})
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
		_, _, core := brokertest.StartCore(t)
		const batches = 20
		for attempt := range 2 {
			f, err := core.Client().NewForwarder(brokertest.StreamOf("s"))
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
		core := brokertest.NewCluster(t).AddStandalone("core")
		brokertest.MarkBaseline(t, core)
		brokertest.CreateStream(t, core.Start(), admin.StreamSpec{Name: brokertest.Named("s")})
		c := core.Client()
		_, err := c.Publish(brokertest.Bounded(t), brokertest.StreamOf("s"), client.Message{ID: "0"})
		if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != wire.CodeFeatureNotEnabled || !strings.Contains(e.Message, "felix cluster finalize") {
			t.Fatalf("got %v", err)
		}
		_, err = core.Admin().Finalize(brokertest.Bounded(t), "")
		testkit.Must(t, err)
		if r := brokertest.PublishIDs(t, c, "s", 0, 1)[0]; r.Duplicate || r.Offset != 0 {
			t.Errorf("got %+v", r)
		}
	})
}

func TestIdempotencyKey(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		core := c.AddStandalone("core", brokertest.WithHTTP).Start()
		brokertest.CreateStream(t, core, admin.StreamSpec{Name: brokertest.Named("s")})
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
			r, err := http.NewRequestWithContext(brokertest.Bounded(t), "POST", core.Broker().HTTPURL()+"/v1/streams/dev/default/s/records?key=k", strings.NewReader("1\n2\n"))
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
		if got := brokertest.PublishIDs(t, through, "s", 0, 1); !slices.Equal(got, []client.Receipt{{Offset: 2, HasOffset: true, Duplicate: true}}) {
			t.Errorf("the same ID from the Go client: %+v", got)
		}
		sub, err := through.Subscribe(brokertest.Bounded(t), brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.At(3), Metadata: true})
		testkit.Must(t, err)
		if e, err := sub.Next(brokertest.Bounded(t)); err != nil || string(e.Metadata.Key) != "k" {
			t.Errorf("got %+v, %v; want the key k", e.Metadata, err)
		}
	})
}
