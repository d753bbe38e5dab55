package mirror

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
)

var ordersRef = wire.StreamRef{TenantID: ordersName.Tenant, Namespace: "default", Stream: "orders"}

func (r *region) commitKafkaOffset(offset int64, term uint64) error {
	ref := wire.GroupRef{StreamRef: ordersRef, Group: "k"}
	_, err := r.Client().Request(r.t.Context(), &wire.KafkaOffsetCommit{GroupRef: ref, Offset: offset, Fence: wire.KafkaFence{Term: term}}, nil)
	return err
}

func (r *region) wantCommitted(group string, want uint64) {
	r.t.Helper()
	list, err := r.api.ConsumerGroups(r.t.Context(), admin.ConsumerGroupQuery{Stream: "orders", Group: group})
	if err != nil || len(list.Groups) != 1 || list.Groups[0].Shards[0].Committed != want {
		r.t.Fatalf("list group %s: got %+v, %v; want offset %d", group, list.Groups, err, want)
	}
}

// consume acknowledges n records of group "g" and returns their payloads. It polls the highest shard first.
func (r *region) consume(shards uint32, n int) (payloads []string) {
	r.t.Helper()
	g := r.Client().Group(ordersStream, "g")
	for i := uint32(0); len(payloads) < n && i < 200; i++ {
		records, err := g.Poll(r.t.Context(), shards-1-i%shards, client.PollOptions{MaxRecords: 100, Wait: 250 * time.Millisecond})
		testkit.Must(r.t, err)
		for _, record := range records {
			payloads = append(payloads, string(record.Payload))
			testkit.Must(r.t, g.Ack(r.t.Context(), record))
		}
	}
	return payloads
}

func (r *region) copyGroupsOnce(source *region) {
	defer r.follow(source).stop()
	time.Sleep(2 * groupInterval)
}

func TestStateAcrossPlannedAndForcedPromotions(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	withRegions(t, func(t *testing.T, east, west *region) {
		ctx, entity := t.Context(), []byte("e")
		commit := func(r *region, value string) {
			_, err := r.Client().Commit(ctx, ordersStream, client.Commit{
				EntityKey: entity, Event: []byte(value), Changes: []client.StateChange{{Key: "k", Value: []byte(value)}},
			})
			testkit.Must(t, err)
		}
		check := func(r *region, value string, deadLetters []uint64, payloads ...string) {
			t.Helper()
			c := r.Client()
			if got := r.consume(1, len(payloads)); !slices.Equal(got, payloads) {
				t.Errorf("consume: got %q, want %q", got, payloads)
			}
			if got, err := c.State(ctx, ordersStream, entity, "k"); err != nil || string(got.Value) != value {
				t.Errorf("commit value: got %q, %v; want %q", got.Value, err, value)
			}
			if got, err := c.Group(ordersStream, "g").DeadLetters(ctx, 0); err != nil || !slices.Equal(got, deadLetters) {
				t.Errorf("dead letters: got %v, %v; want %v", got, err, deadLetters)
			}
			if got, err := c.Publish(ctx, ordersStream, client.Message{ID: "id"}); err != nil || !got.Duplicate {
				t.Errorf("publish an ID again: got %+v, %v; want a duplicate", got, err)
			}
		}
		g := east.Client().Group(ordersStream, "g")
		held, err := g.Poll(ctx, 0, client.PollOptions{MaxRecords: 3})
		testkit.Must(t, err)
		_, err = east.Client().Publish(ctx, ordersStream, client.Message{ID: "id", Payload: []byte("d")})
		testkit.Must(t, errors.Join(err, g.DeadLetter(ctx, held[0]), g.Nack(ctx, held[1], 0), g.Ack(ctx, held[2]), east.commitKafkaOffset(2, 9)))
		commit(east, "old")

		west.copyGroupsOnce(east)
		_, err = west.Client().Request(ctx, &wire.KafkaOffsetSweep{StreamRef: ordersRef, Expire: true}, nil) // must attempt no write
		testkit.Must(t, err)
		west.wantCommitted("g", 1)
		west.wantCommitted("kafka:k", 2)
		g = west.Client().Group(ordersStream, "g")
		_, pollErr := g.Poll(ctx, 0, client.PollOptions{})
		_, seekErr := g.Seek(ctx, 0, client.Start{})
		for operation, err := range map[string]error{"poll": pollErr, "seek": seekErr, "ack": g.Ack(ctx, held[1]), "Kafka commit": west.commitKafkaOffset(2, 0)} {
			if !errors.Is(err, client.ErrStandby) {
				t.Errorf("%s on a standby: got %v, want %v", operation, err, client.ErrStandby)
			}
		}
		st, err := west.api.Stream(ctx, ordersName)
		testkit.Must(t, err)
		backup, err := west.api.ReadState(ctx, sourceRef(&st, 0), "")
		if entries, _ := shardstate.ParseChanges(backup.Entries); err != nil || len(entries) < 2 || slices.ContainsFunc(entries, shardstate.Change.IsLocal) {
			t.Errorf("back up a standby: got %+v, %v; want both groups and no role", entries, err)
		}

		testkit.Must(t, west.mirrorOf(east).Promote(ctx, ordersName))
		check(west, "old", []uint64{0}, "b", "d", "old")
		testkit.Must(t, west.commitKafkaOffset(4, 1)) // the other cluster's higher term must not fence it
		commit(west, "new")

		east.copyGroupsOnce(west)
		testkit.Must(t, east.mirrorOf(west).ForcePromote(ctx, ordersName))
		east.wantCommitted("kafka:k", 4)
		check(east, "", nil, "new")
	})
}

// The standby's first shard ends before the offset at which keys moved to the second.
func TestOrderedGroupContinuesAfterForcedPromotionWithAnAddedShard(t *testing.T) {
	testkit.Raced(t)
	withRegions(t, func(t *testing.T, east, west *region) {
		ctx := t.Context()
		want, err := east.api.ApplyGroup(ctx, ordersName, "g", admin.GroupConfig{Ordered: new(true), GroupPolicy: admin.GroupPolicy{MaxAttempts: 7}})
		testkit.Must(t, err)
		east.publish("d", "e", "f")
		west.copyGroupsOnce(east)
		east.publish("a lost")
		_, err = east.api.UpdateStream(ctx, ordersName, admin.StreamChange{Shards: new(uint32(2))})
		testkit.Must(t, err)
		east.publish("a1", "b1", "c1", "d1", "e1", "f1")
		west.copyGroupsOnce(east.observed(func(r *http.Request) {
			if strings.Contains(r.URL.Path, "/shards/0/") {
				<-r.Context().Done()
			}
		}))
		copied, err := west.records(ctx)
		if err != nil || len(copied) <= 6 {
			t.Fatalf("copy: got %q, %v; want records in both shards", copied, err)
		}
		testkit.Must(t, west.mirrorOf(east).ForcePromote(ctx, ordersName))
		west.publish("a2", "b2", "c2", "d2", "e2", "f2")

		want.Created = false
		if got, err := west.api.GroupSettings(ctx, ordersName, "g"); err != nil || got != want {
			t.Errorf("settings: got %+v, %v; want %+v", got, err, want)
		}
		got := west.consume(2, len(copied)+6)
		slices.SortStableFunc(got, func(a, b string) int { return strings.Compare(a[:1], b[:1]) })
		if len(got) != len(copied)+6 || !slices.IsSorted(got) {
			t.Errorf("consume: got %q by key, want %d records in order", got, len(copied)+6)
		}
	})
}
