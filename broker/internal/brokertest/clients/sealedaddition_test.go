package clients

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// The key cy moves from shard 0 to shard 2 when the count becomes 4.

func (s *httpSite) setShardCount(shards uint32) {
	s.t.Helper()
	_, err := s.core.Broker().Admin().UpdateStream(brokertest.Bounded(s.t), brokertest.Named("s"), admin.StreamChange{Shards: &shards})
	testkit.Must(s.t, err)
}

func (s *httpSite) catalogEntry() *catalog.Entry {
	return parts.Of(s.core.Broker()).Streams.Stored(brokertest.Named("s").CatalogName())
}

// interruptAddition stores the intent to have four shards, if intent is set, and seals the shards of the given brokers.
func (s *httpSite) interruptAddition(intent bool, sealAt ...*simcluster.Node) {
	s.t.Helper()
	e := s.catalogEntry()
	if intent {
		step := catalog.EpochStep{Action: catalog.BeginSealing, Epoch: e.Epochs.Current(), Adding: &catalog.Change{Shards: new(uint32(4))}}
		testkit.Must(s.t, parts.Of(s.core.Broker()).Streams.Step(brokertest.Bounded(s.t), e, catalog.Condition{}, step))
	}
	for _, n := range sealAt {
		for _, k := range parts.Of(n.Broker()).Streams.Get(e.Spec.Name).LocalShards() {
			_, err := k.SealEpoch(brokertest.Bounded(s.t), 1)
			testkit.Must(s.t, err)
		}
	}
}

func TestCachedShardCountCannotReorderAKey(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 1)
		s.check("POST "+streamURL+"records?key=cy&shards=1", "1", http.StatusOK, `"shard":0`)
		s.setShardCount(4)
		brokertest.HTTPRequest(t, s.c, s.core, "POST", "records?key=cy", "2", "")
		s.check("POST "+streamURL+"records?key=cy&shards=1", "3", http.StatusOK, `"shard":2,"offset":1`)
		if got, _ := s.follow("key=cy&from", "earliest", 3); got != "123" {
			t.Errorf("read the key: got %s, want 123", got)
		}
	})
}

func TestLaggingBrokerHoldsAPublishUntilItKnowsTheAddition(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := laggingSite(t)
		s.c.Net.Cut(s.core.Name, s.at.Name)
		s.setShardCount(4)
		defer time.AfterFunc(300*time.Millisecond, s.c.Net.HealAll).Stop()
		key := 0
		for wire.ShardOf(fmt.Append(nil, key), true, 4, wire.RoutingModulo) != 3 { // the lagging broker can reach shard 1
			key++
		}
		s.check(fmt.Sprint("POST ", streamURL, "records?key=", key), "x", http.StatusOK, `"shard":3`)
	})
}

func TestMessageIDsFollowTheirKeys(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 2)
		receipts := make([]string, 12)
		for i := range receipts {
			_, text := s.do("POST", fmt.Sprint(streamURL, "records?key=", i), "x", fmt.Sprint("Idempotency-Key:id", i)) //nolint:bodyclose // do closes it
			receipts[i], _, _ = strings.Cut(text, "}")
		}
		for _, shards := range []uint32{3, 5} {
			if s.setShardCount(shards); shards == 5 {
				s.core.Stop()
				s.core.Start()
				time.Sleep(10 * time.Second) // lets the relay reconnect
			}
			for i, original := range receipts {
				s.check(fmt.Sprint("POST ", streamURL, "records?key=", i), "x", http.StatusOK, original+`,"duplicate":true`, fmt.Sprint("Idempotency-Key:id", i))
			}
		}
	})
}

func TestInterruptedAdditionNeedsNoCommand(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, durability string
		intent           bool
		want             string
	}{
		{"durable", "Durable", true, `"shard":2`},
		{"memory", "Memory", true, `"shard":2`},
		{"lost intent", "Durable", false, `"shard":0`},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				s := newHTTPSite(t, brokertest.WithHTTP)
				s.create(c.durability, 1)
				s.interruptAddition(c.intent, s.core)
				s.core.PowerOff()
				s.at = s.core.Start()
				s.check("POST "+streamURL+"records?key=cy", "1", http.StatusOK, c.want)
			})
		})
	}
}

func TestAdditionWaitsForAShardWithoutBlockingTheOthers(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.Start(t, 3, brokertest.WithHTTP)
		s := &httpSite{t: t, c: c, core: c.Members()[0]}
		s.create("Durable", 2)
		places := s.catalogEntry().Places
		s.core, s.at = c.Node(places[0].Owner), c.Node(places[0].Owner)
		down := c.Node(places[1].Owner)
		down.Stop()
		time.Sleep(5 * time.Second)
		s.interruptAddition(true, s.core)
		s.check("POST "+streamURL+"records?key=cy", "1", http.StatusOK, `"shard":0`)
		down.Start()
		testkit.Eventually(t, "the added shards", func() bool { return s.catalogEntry().Spec.Shards == 4 })
		s.check("POST "+streamURL+"records?key=cy", "2", http.StatusOK, `"shard":2`)
		if got, _ := s.follow("key=cy&from", "earliest", 2); got != "12" {
			t.Errorf("read the key: got %s, want 12", got)
		}
	})
}

func TestUpdateDuringAnAdditionIsPendingOnlyIfItIsStored(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.Start(t, 3)
		s := &httpSite{t: t, c: c, core: c.Members()[0]}
		s.create("Durable", 2)
		places := s.catalogEntry().Places
		s.core = c.Node(places[0].Owner)
		c.Node(places[1].Owner).Stop()
		time.Sleep(5 * time.Second)
		s.interruptAddition(true, s.core)
		var updates sync.WaitGroup
		for what, change := range map[string]admin.StreamChange{
			"cancel":          {Shards: new(uint32(2))},
			"another count":   {Shards: new(uint32(8))},
			"another setting": {Shards: new(uint32(4)), TailBytes: new(int64(4 << 20))},
		} {
			updates.Go(func() {
				_, err := s.core.Broker().Admin().UpdateStream(brokertest.Bounded(t), brokertest.Named("s"), change)
				if e, ok := errors.AsType[*admin.Error](err); !ok || e.Code != admin.CodeShardUnavailable || e.Detail != nil && e.Detail.Reason == admin.ReasonPending {
					t.Errorf("%s: got %v, want shard_unavailable that is not pending", what, err)
				}
			})
		}
		updates.Wait()
	})
}

func TestMessageIDOfAMovedKeyIsRefusedWhileItsEarlierShardIsDown(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.Start(t, 3, brokertest.WithHTTP)
		s := &httpSite{t: t, c: c, core: c.Members()[0], at: c.Members()[0]}
		s.create("Durable", 1)
		const publish = "POST " + streamURL + "records?key=cy"
		s.check(publish, "1", http.StatusOK, `"shard":0`, "Idempotency-Key:a")
		s.setShardCount(4)
		places := s.catalogEntry().Places
		earlier := c.Node(places[0].Owner)
		s.at = c.Node(places[2].Owner)
		earlier.Stop()
		s.check(publish, "1", http.StatusServiceUnavailable, "shard 0 is unavailable", "Idempotency-Key:a")
		for i := range 4 {
			began := time.Now()
			s.check(publish, "1", http.StatusServiceUnavailable, "shard 0 is unavailable", "Idempotency-Key:a")
			if took := time.Since(began); took > 50*time.Millisecond {
				t.Errorf("repeat %d of the publish: got a refusal after %v, want it immediately", i, took)
			}
			time.Sleep(25 * time.Second)
		}
		s.check(publish, "2", http.StatusOK, `"shard":2`)
		earlier.Start()
		time.Sleep(10 * time.Second)
		s.check(publish, "1", http.StatusOK, `"duplicate":true`, "Idempotency-Key:a")
	})
}

func TestMemoryStreamGainsNoShardsWithoutSeals(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.Start(t, 3)
		s := &httpSite{t: t, c: c, core: c.Members()[0]}
		s.create("Memory", 2)
		places := s.catalogEntry().Places
		s.core = c.Node(places[0].Owner)
		c.Node(places[1].Owner).Kill()
		time.Sleep(5 * time.Second)
		_, err := s.core.Broker().Admin().UpdateStream(brokertest.Bounded(t), brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(4))})
		if e := s.catalogEntry(); err == nil || !strings.Contains(err.Error(), "shard 1 accepts no writes") || e.Spec.Shards != 2 || !e.Epochs.Routed {
			t.Errorf("add shards: got %v and %d shards, want a refusal that names shard 1", err, e.Spec.Shards)
		}
	})
}
