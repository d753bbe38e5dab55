package storage

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/format/logpage"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/keytable"
	"felix.dev/felix/internal/testkit/simcluster"
)

func newLogCopy(t *testing.T, n *simcluster.Node, spec admin.StreamSpec) *brokertest.LogCopy {
	t.Helper()
	source, _, err := n.Admin().CreateStream(t.Context(), spec, "")
	testkit.Must(t, err)
	spec.Stream += "-standby"
	standby, err := n.Admin().CreateStandby(t.Context(), admin.StandbyRequest{Spec: spec, Source: source.Incarnation, FirstOffsets: []uint64{0}})
	testkit.Must(t, err)
	time.Sleep(time.Second) // every broker opens the streams
	return &brokertest.LogCopy{
		Table: keytable.New(t, source.Spec.Name), T: t, API: n.Admin(), Client: n.Client(),
		Src: admin.ShardRef{Name: source.Spec.Name, Incarnation: source.Incarnation, PageVersion: admin.StoredPages, MaxBytes: 1},
		Dst: admin.ShardRef{Name: spec.Name, Incarnation: standby.Incarnation, Epoch: standby.Mirror.Epoch},
	}
}

func wantReason(c *brokertest.LogCopy, op string, err error, want string) {
	c.T.Helper()
	if e, ok := errors.AsType[*admin.Error](err); !ok || e.Detail == nil || e.Detail.Reason != want {
		c.T.Errorf("%s of %s: got %v, want reason %s", op, c.Name, err, want)
	}
}

func checkCompaction(c *brokertest.LogCopy) {
	standby := *c.Table
	standby.Name = c.Dst.Name
	c.Write(c.Client, 300, "a", "b", "c", "d", "a", "-b", "e")
	c.AwaitCompacted(c.API, 0)
	early, err := c.Client.Subscribe(c.T.Context(), client.Stream{Namespace: c.Name.Namespace, Name: c.Dst.Name.Stream}, client.SubscribeConfig{Start: client.Earliest()})
	testkit.Must(c.T, err)
	var mirrors sync.WaitGroup
	for range 2 {
		mirrors.Go(func() {
			if err := c.CopyAll(); err != nil {
				c.T.Errorf("copy the compacted log of %s: %v", c.Name, err)
			}
		})
	}
	mirrors.Wait()
	for _, want := range []uint64{2, 3, 4, 6} {
		if e, err := early.Next(brokertest.Bounded(c.T)); err != nil || e.Offset != want {
			c.T.Errorf("read %s since it was empty: got offset %d and %v, want %d", c.Dst.Name, e.Offset, err, want)
		}
	}
	testkit.Must(c.T, early.Close())
	c.Write(c.Client, 300, "-c", "f")
	testkit.Must(c.T, c.CopyAll())
	c.AwaitCompacted(c.API, 0)
	if got := standby.Verify(c.API).Tombstones; got != 1 {
		c.T.Errorf("tombstones before the standby learns of the purge: got %d, want 1", got)
	}
	testkit.Must(c.T, c.CopyAll())
	standby.AwaitCompacted(c.API, 0)
	standby.Verify(c.API)
	c.Write(c.Client, 300, "-d", "g")
	c.AwaitCompacted(c.API, 0)
	wantReason(c, "copy after a missed tombstone", c.CopyAll(), admin.ReasonOvertaken)
}

// checkIncompletePromotion promotes a standby that ends below its source's compaction offset.
func checkIncompletePromotion(c *brokertest.LogCopy) {
	ctx := c.T.Context()
	c.Write(c.Client, 10, "a", "b", "c", "-c", "d", "e")
	c.AwaitCompacted(c.API, 0)
	page, err := c.API.ReadLog(ctx, c.Src, 0)
	c.Dst.Source = page.Compaction
	_, importErr := c.API.ImportLog(ctx, c.Dst, page.Records)
	_, promoteErr := c.API.PromoteStream(ctx, c.Dst.Name, admin.PromoteRequest{Incarnation: c.Dst.Incarnation, Epoch: c.Dst.Epoch, Force: true})
	testkit.Must(c.T, errors.Join(err, importErr, promoteErr))
	time.Sleep(time.Second) // every broker learns of the promotion
	promoted := keytable.New(c.T, c.Dst.Name)
	promoted.Write(c.Client, 10, "-a", "b", "b")
	promoted.AwaitCompacted(c.API, 0)
	promoted.Verify(c.API)
}

func checkRetention(c *brokertest.LogCopy) {
	ctx := c.T.Context()
	c.Write(c.Client, 10, "a", "b", "c")
	_, err := c.Client.Trim(ctx, client.Stream{Namespace: c.Name.Namespace, Name: c.Name.Stream}, client.Trim{Before: 2, Headers: []byte("h")})
	testkit.Must(c.T, errors.Join(err, c.CopyAll()))
	_, err = c.Client.Subscribe(ctx, client.Stream{Namespace: c.Name.Namespace, Name: c.Dst.Name.Stream}, client.SubscribeConfig{Start: client.At(1)})
	if e, ok := errors.AsType[*client.CursorError](err); !ok || e.TrimHeaders != "h" {
		c.T.Errorf("subscribe below the first copied offset: got %v, want too_old with the trim's headers", err)
	}
	time.Sleep(20 * time.Second)
	for _, want := range []string{"4 2", "4 4"} {
		if got := fmt.Sprint(c.Bounds(c.Src).Oldest, c.Bounds(c.Dst).Oldest); got != want {
			c.T.Errorf("oldest offsets of %s and its standby: got %s, want %s", c.Name, got, want)
		}
		testkit.Must(c.T, c.CopyAll())
	}
	wantReason(c, "follow beyond the end", c.API.FollowLog(ctx, c.Dst, admin.LogBounds{Oldest: 5}), admin.ReasonOvertaken)
}

func checkDivergence(c *brokertest.LogCopy) {
	c.Write(c.Client, 10, "last")
	testkit.Must(c.T, c.CopyAll())
	for op, change := range map[string]func(*seglog.Record){
		"import another time":     func(r *seglog.Record) { r.TimeMicros++ },
		"import another payload":  func(r *seglog.Record) { r.Frame[len(r.Frame)-1]++ },
		"import a control record": func(r *seglog.Record) { r.Kind, r.Frame, r.HasProducer = seglog.KindGenerationStart, nil, false },
		"import a gap":            func(r *seglog.Record) { *r = seglog.GapRecord(r.Base, seglog.MinGapEnd, r.TimeMicros) },
	} {
		page, err := c.API.ReadLog(c.T.Context(), c.Src, c.Last)
		testkit.Must(c.T, err)
		records, err := logpage.Parse(page.Records)
		testkit.Must(c.T, err)
		change(&records[0])
		_, err = c.API.ImportLog(c.T.Context(), c.Dst, logpage.Append(nil, records...))
		wantReason(c, op, err, admin.ReasonDiverged)
	}
}

// checkLongPolls uses more polls than a broker has transfer slots or waiting peer calls.
func checkLongPolls(c *brokertest.LogCopy, api *admin.Client) {
	ref := c.Src
	ref.Wait, ref.WaitFor = 2*time.Second, c.Last+1
	if page, err := api.ReadLog(c.T.Context(), ref, c.Last); err != nil || len(page.Records) > 0 {
		c.T.Errorf("poll an idle shard: got %d bytes and %v, want an empty page", len(page.Records), err)
	}
	var polls sync.WaitGroup
	defer polls.Wait()
	for range 34 {
		polls.Go(func() {
			page, err := api.ReadLog(c.T.Context(), ref, ref.WaitFor-1)
			if records, _ := logpage.Split(page.Records); err != nil || len(records) != 2 || page.Shards != 1 {
				c.T.Errorf("poll: got %d records, %d shards and %v, want 2 and 1", len(records), page.Shards, err)
			}
		})
	}
	time.Sleep(time.Second)
	c.Bounds(c.Src)
	c.Write(c.Client, 10, "wake")
}

func TestStandbyLogFollowsItsSource(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		nodes := simcluster.Start(t, 2).Nodes()
		var checks sync.WaitGroup
		for i, durability := range []string{"Durable", "Quorum"} {
			keys := newLogCopy(t, nodes[0], keytable.New(t, brokertest.Named("keys"+durability)).Spec(durability, time.Second))
			checks.Go(func() { checkCompaction(keys) })
			part := newLogCopy(t, nodes[0], keytable.New(t, brokertest.Named("part"+durability)).Spec(durability, time.Second))
			checks.Go(func() { checkIncompletePromotion(part) })
			c := newLogCopy(t, nodes[1], admin.StreamSpec{
				Name: brokertest.Named("aged" + durability), Durability: durability, Retention: admin.Retention{MaxAge: admin.Duration(8 * time.Second)},
			})
			checks.Go(func() {
				checkRetention(c)
				checkDivergence(c)
				checkLongPolls(c, nodes[(i+1)%len(nodes)].Admin())
			})
		}
		checks.Wait()
	})
}
