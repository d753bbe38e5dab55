package clients

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/committest"
	"felix.dev/felix/internal/testkit/simcluster"
)

func wantRejection(t *testing.T, what string, err error, code wire.Code) {
	t.Helper()
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != code {
		t.Errorf("%s: got %v, want %s", what, err, code)
	}
}

func TestCommitConditions(t *testing.T) {
	testkit.Long(t)
	for _, durability := range []string{"Durable", "Quorum"} {
		t.Run(durability, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				c := simcluster.Start(t, 3, func(cfg *broker.Config) { cfg.RecordPublishers = true })
				first := c.Members()[0]
				brokertest.CreateStream(t, first, admin.StreamSpec{Name: brokertest.Named("s"), Durability: durability})
				c.AwaitInSync()
				clients := []*client.Client{c.AddRelay("relay", []*simcluster.Node{first}).Start().Client(), first.Client()}
				ctx, s := brokertest.Bounded(t), brokertest.StreamOf("s")
				committest.Conditions(ctx, t, clients[0], s)
				committest.UnrelatedWritersDoNotConflict(ctx, t, clients, s)
				committest.WritersOfOneEntityLoseNoUpdate(ctx, t, clients, s)
				for _, e := range committest.KeysAndHeaders(ctx, t, clients[0], s) {
					if !strings.HasPrefix(e.Metadata.Publisher, simcluster.Subject) {
						t.Errorf("record %s has the publisher %q", e.Payload, e.Metadata.Publisher)
					}
				}

				// Every broker replays the accepted and the rejected commits.
				before, err := clients[1].State(ctx, s, nil, committest.SharedKey)
				testkit.Must(t, err)
				for _, n := range c.Members() {
					n.Kill()
					n.Start()
					c.AwaitInSync()
				}
				_, err = first.Client().Commit(ctx, s, client.Commit{Conditions: []client.StateCondition{before.Unchanged(committest.SharedKey)}})
				testkit.Must(t, err)
			})
		})
	}
}

func TestVersionFromADeletedStreamMatchesNoKey(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, _, core := brokertest.StartCore(t)
		c, s := core.Client(), brokertest.StreamOf("s")
		old, err := c.Commit(ctx, s, commitKey("k", false))
		testkit.Must(t, err)
		testkit.Must(t, core.Broker().Admin().DeleteStream(ctx, brokertest.Named("s")))
		brokertest.CreateStream(t, core, admin.StreamSpec{Name: brokertest.Named("s")})
		current, err := c.Commit(ctx, s, commitKey("k", false))
		testkit.Must(t, err)
		_, err = c.Commit(ctx, s, client.Commit{Conditions: []client.StateCondition{{Key: "k", Version: old}}})
		committest.WantConflict(t, err, client.StateConflictError{Key: "k", Exists: true, Version: current})
	})
}

func TestInvalidConditionalWritesStoreNothing(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, _, core := brokertest.StartCore(t)
		c, s := core.Client(), brokertest.StreamOf("s")
		for name, commit := range map[string]client.Commit{
			"too many conditions": {Conditions: make([]client.StateCondition, 1025)},
			"long condition key":  {Conditions: []client.StateCondition{{Key: strings.Repeat("k", 1025), Absent: true}}},
			"long record key":     {Key: make([]byte, wire.MaxKey+1)},
			"large header":        {Headers: []client.Header{{Name: "h", Value: make([]byte, wire.MaxHeaderBytes)}}},
		} {
			_, err := c.Commit(ctx, s, commit)
			wantRejection(t, name, err, wire.CodeLimitExceeded)
		}
		for name, commit := range map[string]client.Commit{
			"version and absent": {Conditions: []client.StateCondition{{Key: "k", Version: 1, Absent: true}}},
			"unnamed header":     {Headers: []client.Header{{}}},
		} {
			_, err := c.Commit(ctx, s, commit)
			wantRejection(t, name, err, wire.CodeInvalidRequest)
		}
		wantRejection(t, "message ID", c.PublishMessagesIf(ctx, s, 0, 0, client.Message{ID: "id"}), wire.CodeInvalidRequest)
		wantRejection(t, "no messages", c.PublishMessagesIf(ctx, s, 0, 0), wire.CodeInvalidRequest)
		for name, meta := range map[string]wire.Metadata{
			"wrong count": wire.Metadata(nil).Append(2, wire.Attributes{Keyed: true}),
			"publisher":   wire.Metadata(nil).Append(1, wire.Attributes{Publisher: []byte("admin")}),
			"undo data":   wire.Metadata(nil).Append(1, wire.Attributes{Private: []byte("x")}),
		} {
			records := wire.RecordsOf(nil)
			records.Meta = meta
			_, err := c.Request(ctx, &wire.PublishIf{StreamRef: refOf(s), Records: records}, nil)
			wantRejection(t, name, err, wire.CodeInvalidRequest)
		}
		brokertest.WantEnd(t, c, s, 0, 0)
	})
}

func TestConditionsAndCounterRemovalRequireFinalization(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n := brokertest.NewCluster(t).AddStandalone("core")
		brokertest.MarkBaseline(t, n)
		brokertest.CreateStream(t, n.Start(), admin.StreamSpec{Name: brokertest.Named("s")})
		brokertest.CreateStream(t, n, brokertest.CacheSpec("c", "Durable", 1))
		ctx, c := brokertest.Bounded(t), n.Client()
		cache := c.Cache("default", "c")
		_, err := cache.Add(ctx, "n", 1)
		testkit.Must(t, err)
		_, err = c.Commit(ctx, brokertest.StreamOf("s"), client.Commit{Headers: []client.Header{{Name: "h"}}})
		testkit.Must(t, err)
		use := func(ctx context.Context) (errs [4]error) {
			_, errs[0] = c.Commit(ctx, brokertest.StreamOf("s"), client.Commit{Conditions: []client.StateCondition{{Key: "k", Absent: true}}})
			_, errs[1] = cache.AddWithTTL(ctx, "n", 1, testkit.Timeout)
			_, _, errs[2] = cache.ExpireCounter(ctx, "n", testkit.Timeout)
			_, _, errs[3] = cache.DeleteCounter(ctx, "n")
			return errs
		}
		for i, err := range use(ctx) {
			wantRejection(t, fmt.Sprint("request ", i), err, wire.CodeFeatureNotEnabled)
		}
		if diff := cmp.Diff(map[string]int64{"n": 1}, listCounters(t, cache, "")); diff != "" {
			t.Errorf("counters (-want +got)\n%s", diff)
		}
		_, err = n.Admin().Finalize(ctx, "")
		testkit.Must(t, err)
		errs := use(ctx)
		testkit.Must(t, errors.Join(errs[:]...))
	})
}
