package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// The catalog decides where a Postgres stream begins, so the test needs no database.
func TestPostgresStreamIsRestoredOnlyAtItsFirstOffset(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, r := simcluster.New(t, testkit.Seed(t)), openRepository(t, t.TempDir())
		start := func(n *simcluster.Node) *deployment {
			d := &deployment{Client: n.Start().Admin(), t: t}
			_, err := listStreams(t.Context(), d)
			testkit.Must(t, err)
			return d
		}
		spec := admin.StreamSpec{Name: named("events"), Durability: "Postgres", Database: admin.Database{DSNFile: r.target + "/none"}}
		wantRefused := func(target *deployment, o RestoreOptions) {
			t.Helper()
			if got, err := r.Restore(t.Context(), target, o); err == nil || !strings.Contains(err.Error(), "consumer groups") {
				t.Errorf("restored %+v: %v", got, err)
			}
			if _, err := target.Stream(t.Context(), spec.Name); err == nil {
				t.Error("the refused stream exists")
			}
		}
		d := start(c.Add("original"))
		d.create(spec)
		d.create(admin.StreamSpec{Name: named("orders")})
		r.create(d)
		replacement := start(c.AddStandalone("first"))
		for range 2 {
			r.restore(replacement, RestoreOptions{})
		}

		testkit.Must(t, d.DeleteStream(t.Context(), spec.Name))
		wantRefused(d, RestoreOptions{Streams: []admin.Name{spec.Name}})
		if got := r.restore(d, RestoreOptions{Streams: []admin.Name{spec.Name}, As: named("rows")}).Streams[0]; len(got.Warnings) != 1 {
			t.Errorf("restored %+v under another name", got)
		}

		d.create(spec)
		r.create(d)
		replacement = start(c.AddStandalone("second"))
		wantRefused(replacement, RestoreOptions{})
		if st, err := replacement.Stream(t.Context(), named("orders")); err != nil || st.Restore.Pending {
			t.Errorf("the other stream is %+v: %v", st, err)
		}

		for wantErr, target := range map[string]Broker{
			"consumer groups": start(c.AddStandalone("third")), "upgrade": withoutPostgresOffsets{start(c.AddStandalone("old"))},
		} {
			got, err := r.Restore(t.Context(), target, RestoreOptions{})
			if err == nil || !strings.Contains(err.Error(), wantErr) || len(got.Streams) != 2 || got.Streams[0].Name != named("orders").String() {
				t.Errorf("got %+v and %v, want the other streams and an error with %q", got, err, wantErr)
			}
		}
	})
}

// withoutPostgresOffsets responds like the releases that accept no first offset for a Postgres stream.
type withoutPostgresOffsets struct{ Broker }

func (b withoutPostgresOffsets) BeginRestore(ctx context.Context, req admin.RestoreRequest) (admin.Stream, error) {
	if req.Spec.Durability == "Postgres" && len(req.FirstOffsets) > 0 {
		return admin.Stream{}, &admin.Error{
			Code: admin.CodeInvalidRequest, Retry: admin.RetryFatal,
			Message: "catalog: stream dev/default/events: got 1 first offsets for a Postgres stream with 1 shards",
		}
	}
	return b.Broker.BeginRestore(ctx, req)
}

// withGroupAt reports one consumer group for every stream.
type withGroupAt struct {
	Broker
	offset uint64
}

func (b withGroupAt) ConsumerGroups(context.Context, admin.ConsumerGroupQuery) (admin.ConsumerGroupList, error) {
	return admin.ConsumerGroupList{Groups: []admin.ConsumerGroup{{Group: "g", Shards: []admin.ConsumerGroupShard{{Committed: b.offset}}}}}, nil
}

func TestRestoreReportsThePositionsOfPostgresGroups(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	simulate(t, func(t *testing.T, source, target *deployment, r *testRepository) {
		source.create(admin.StreamSpec{Name: named("events"), Durability: "Postgres", Database: admin.Database{DSNFile: r.target + "/none"}})
		r.create(withGroupAt{source, 7})
		until := r.moment()
		r.create(withGroupAt{source, 9})
		if got := fmt.Sprint(r.restore(target, RestoreOptions{Until: until}).Streams[0].Warnings); !strings.Contains(got, "offset 7") {
			t.Errorf("warnings: got %s, want offset 7 of the earlier backup", got)
		}
	})
}

func TestPartialRestoreContinuesAfterItsStreamsWereUsed(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	simulate(t, func(t *testing.T, source, target *deployment, r *testRepository) {
		source.create(admin.StreamSpec{Name: named("events"), Durability: "Postgres", Database: admin.Database{DSNFile: r.target + "/none"}})
		source.create(admin.StreamSpec{Name: named("orders")})
		r.create(source)
		for range 2 {
			if _, err := r.Restore(t.Context(), atOtherOffset{target}, RestoreOptions{}); !errors.Is(err, ErrPartial) {
				t.Fatalf("restore: got %v, want %v", err, ErrPartial)
			}
			target.publish("orders", 1, 0)
		}
		want := target.events("orders")
		if got := r.restore(target, RestoreOptions{}).Streams; len(got) != 2 || len(got[1].Warnings) != 1 {
			t.Errorf("last restore: got %+v, want both streams and a warning for orders", got)
		}
		target.wantEvents("orders", want)
	})
}

// atOtherOffset makes the broker reject the first offset of every Postgres stream.
type atOtherOffset struct{ Broker }

func (b atOtherOffset) BeginRestore(ctx context.Context, req admin.RestoreRequest) (admin.Stream, error) {
	if req.Spec.Durability == "Postgres" {
		req.FirstOffsets = []uint64{7}
	}
	return b.Broker.BeginRestore(ctx, req)
}
