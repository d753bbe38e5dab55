package broker_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/format/logpage"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/keytable"
	"felix.dev/felix/internal/testkit/simcluster"
)

// logCopy copies a stream to a standby in the same cluster.
type logCopy struct {
	*keytable.Table

	t        *testing.T
	api      *admin.Client
	client   *client.Client
	src, dst admin.ShardRef
}

func newLogCopy(t *testing.T, n *simcluster.Node, spec admin.StreamSpec) *logCopy {
	t.Helper()
	source, _, err := n.Admin().CreateStream(t.Context(), spec, "")
	testkit.Must(t, err)
	spec.Stream += "-standby"
	standby, err := n.Admin().CreateStandby(t.Context(), admin.StandbyRequest{Spec: spec, Source: source.Incarnation, FirstOffsets: []uint64{0}})
	testkit.Must(t, err)
	time.Sleep(time.Second) // every broker opens the streams
	return &logCopy{
		Table: keytable.New(t, source.Spec.Name), t: t, api: n.Admin(), client: n.Client(),
		src: admin.ShardRef{Name: source.Spec.Name, Incarnation: source.Incarnation, PageVersion: admin.StoredPages, MaxBytes: 1},
		dst: admin.ShardRef{Name: spec.Name, Incarnation: standby.Incarnation, Epoch: standby.Mirror.Epoch},
	}
}

// copyAll copies the records in the smallest pages, and then the bounds.
func (c *logCopy) copyAll() error {
	ctx, dst := c.t.Context(), c.dst
	var page admin.LogPage
	for {
		end, err := c.api.ImportLog(ctx, dst, page.Records)
		if err != nil {
			return err
		}
		if page, err = c.api.ReadLog(ctx, c.src, max(end.NextOffset, 1)-1); err != nil {
			return err
		}
		if dst.Source = page.Compaction; page.NextOffset == end.NextOffset || page.OldestOffset > end.NextOffset {
			if err := c.api.FollowLog(ctx, dst, c.bounds(c.src)); err != nil || page.NextOffset == end.NextOffset {
				return err
			}
		}
	}
}

func (c *logCopy) bounds(shard admin.ShardRef) admin.LogBounds {
	b, err := c.api.ReadBounds(c.t.Context(), shard)
	if err != nil {
		c.t.Errorf("read the bounds of %s: %v", shard.Name, err)
	}
	return b
}

func (c *logCopy) wantReason(op string, err error, want string) {
	c.t.Helper()
	if e, ok := errors.AsType[*admin.Error](err); !ok || e.Detail == nil || e.Detail.Reason != want {
		c.t.Errorf("%s of %s: got %v, want reason %s", op, c.Name, err, want)
	}
}

func (c *logCopy) checkCompaction() {
	standby := *c.Table
	standby.Name = c.dst.Name
	c.Write(c.client, 300, "a", "b", "c", "d", "a", "-b", "e")
	c.AwaitCompacted(c.api, 0)
	early, err := c.client.Subscribe(c.t.Context(), client.Stream{Namespace: c.Name.Namespace, Name: c.dst.Name.Stream}, client.SubscribeConfig{Start: client.Earliest()})
	testkit.Must(c.t, err)
	var mirrors sync.WaitGroup
	for range 2 {
		mirrors.Go(func() {
			if err := c.copyAll(); err != nil {
				c.t.Errorf("copy the compacted log of %s: %v", c.Name, err)
			}
		})
	}
	mirrors.Wait()
	for _, want := range []uint64{2, 3, 4, 6} {
		if e, err := early.Next(bounded(c.t)); err != nil || e.Offset != want {
			c.t.Errorf("read %s since it was empty: got offset %d and %v, want %d", c.dst.Name, e.Offset, err, want)
		}
	}
	testkit.Must(c.t, early.Close())
	c.Write(c.client, 300, "-c", "f")
	testkit.Must(c.t, c.copyAll())
	c.AwaitCompacted(c.api, 0)
	if got := standby.Verify(c.api).Tombstones; got != 1 {
		c.t.Errorf("tombstones before the standby learns of the purge: got %d, want 1", got)
	}
	testkit.Must(c.t, c.copyAll())
	standby.AwaitCompacted(c.api, 0)
	standby.Verify(c.api)
	c.Write(c.client, 300, "-d", "g")
	c.AwaitCompacted(c.api, 0)
	c.wantReason("copy after a missed tombstone", c.copyAll(), admin.ReasonOvertaken)
}

// checkIncompletePromotion promotes a standby that ends below its source's compaction offset.
func (c *logCopy) checkIncompletePromotion() {
	ctx := c.t.Context()
	c.Write(c.client, 10, "a", "b", "c", "-c", "d", "e")
	c.AwaitCompacted(c.api, 0)
	page, err := c.api.ReadLog(ctx, c.src, 0)
	c.dst.Source = page.Compaction
	_, importErr := c.api.ImportLog(ctx, c.dst, page.Records)
	_, promoteErr := c.api.PromoteStream(ctx, c.dst.Name, admin.PromoteRequest{Incarnation: c.dst.Incarnation, Epoch: c.dst.Epoch, Force: true})
	testkit.Must(c.t, errors.Join(err, importErr, promoteErr))
	time.Sleep(time.Second) // every broker learns of the promotion
	promoted := keytable.New(c.t, c.dst.Name)
	promoted.Write(c.client, 10, "-a", "b", "b")
	promoted.AwaitCompacted(c.api, 0)
	promoted.Verify(c.api)
}

func (c *logCopy) checkRetention() {
	ctx := c.t.Context()
	c.Write(c.client, 10, "a", "b", "c")
	_, err := c.client.Trim(ctx, client.Stream{Namespace: c.Name.Namespace, Name: c.Name.Stream}, client.Trim{Before: 2, Headers: []byte("h")})
	testkit.Must(c.t, errors.Join(err, c.copyAll()))
	_, err = c.client.Subscribe(ctx, client.Stream{Namespace: c.Name.Namespace, Name: c.dst.Name.Stream}, client.SubscribeConfig{Start: client.At(1)})
	if e, ok := errors.AsType[*client.CursorError](err); !ok || e.TrimHeaders != "h" {
		c.t.Errorf("subscribe below the first copied offset: got %v, want too_old with the trim's headers", err)
	}
	time.Sleep(20 * time.Second)
	for _, want := range []string{"4 2", "4 4"} {
		if got := fmt.Sprint(c.bounds(c.src).Oldest, c.bounds(c.dst).Oldest); got != want {
			c.t.Errorf("oldest offsets of %s and its standby: got %s, want %s", c.Name, got, want)
		}
		testkit.Must(c.t, c.copyAll())
	}
	c.wantReason("follow beyond the end", c.api.FollowLog(ctx, c.dst, admin.LogBounds{Oldest: 5}), admin.ReasonOvertaken)
}

func (c *logCopy) checkDivergence() {
	c.Write(c.client, 10, "last")
	testkit.Must(c.t, c.copyAll())
	for op, change := range map[string]func(*seglog.Record){
		"import another time":     func(r *seglog.Record) { r.TimeMicros++ },
		"import another payload":  func(r *seglog.Record) { r.Frame[len(r.Frame)-1]++ },
		"import a control record": func(r *seglog.Record) { r.Kind, r.Frame, r.HasProducer = seglog.KindGenerationStart, nil, false },
		"import a gap":            func(r *seglog.Record) { *r = seglog.GapRecord(r.Base, seglog.MinGapEnd, r.TimeMicros) },
	} {
		page, err := c.api.ReadLog(c.t.Context(), c.src, c.Last)
		testkit.Must(c.t, err)
		records, err := logpage.Parse(page.Records)
		testkit.Must(c.t, err)
		change(&records[0])
		_, err = c.api.ImportLog(c.t.Context(), c.dst, logpage.Append(nil, records...))
		c.wantReason(op, err, admin.ReasonDiverged)
	}
}

// checkLongPolls uses more polls than a broker has transfer slots or waiting peer calls.
func (c *logCopy) checkLongPolls(api *admin.Client) {
	ref := c.src
	ref.Wait, ref.WaitFor = 2*time.Second, c.Last+1
	if page, err := api.ReadLog(c.t.Context(), ref, c.Last); err != nil || len(page.Records) > 0 {
		c.t.Errorf("poll an idle shard: got %d bytes and %v, want an empty page", len(page.Records), err)
	}
	var polls sync.WaitGroup
	defer polls.Wait()
	for range 34 {
		polls.Go(func() {
			page, err := api.ReadLog(c.t.Context(), ref, ref.WaitFor-1)
			if records, _ := logpage.Split(page.Records); err != nil || len(records) != 2 || page.Shards != 1 {
				c.t.Errorf("poll: got %d records, %d shards and %v, want 2 and 1", len(records), page.Shards, err)
			}
		})
	}
	time.Sleep(time.Second)
	c.bounds(c.src)
	c.Write(c.client, 10, "wake")
}

func TestStandbyLogFollowsItsSource(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		nodes := simcluster.Start(t, 2).Nodes()
		var checks sync.WaitGroup
		for i, durability := range []string{"Durable", "Quorum"} {
			checks.Go(newLogCopy(t, nodes[0], keytable.New(t, named("keys"+durability)).Spec(durability, time.Second)).checkCompaction)
			checks.Go(newLogCopy(t, nodes[0], keytable.New(t, named("part"+durability)).Spec(durability, time.Second)).checkIncompletePromotion)
			c := newLogCopy(t, nodes[1], admin.StreamSpec{
				Name: named("aged" + durability), Durability: durability, Retention: admin.Retention{MaxAge: admin.Duration(8 * time.Second)},
			})
			checks.Go(func() {
				c.checkRetention()
				c.checkDivergence()
				c.checkLongPolls(nodes[(i+1)%len(nodes)].Admin())
			})
		}
		checks.Wait()
	})
}
