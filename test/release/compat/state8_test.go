//go:build compat

package compat

import (
	"context"
	"fmt"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/copy/adminretry"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/keytable"
)

// The fixtures in this file need format version 8.

// sealFixture stores keyed records before and after sealed additions of shards.
type sealFixture struct {
	stream    client.Stream
	published int
	additions uint32
}

func (f *sealFixture) write(s session) {
	publish := func() {
		s.d.publish(s.T, s.with, f.stream.Name, f.published, f.published+routingKeys)
		f.published += routingKeys
	}
	if f.published == 0 {
		publish()
	}
	f.additions++
	s.felix("stream", "update", f.stream.Name, "--shards", fmt.Sprint(f.additions+1))
	publish()
}

func (f *sealFixture) verify(s session) {
	got, want := map[string][]string{}, map[string][]string{}
	for n := range f.published {
		key := fmt.Sprint("key", n%routingKeys)
		want[key] = append(want[key], payload(n))
	}
	for _, r := range decodeLines[metadataRecord](s.T, s.d.printAll(s.T, s.with, f.stream.Name, f.published)) {
		got[r.Key] = append(got[r.Key], r.Payload)
	}
	s.equal(f.stream.Name+": records by key", got, want)
	if s.d.restored { // a restore keeps the additions in the catalog, but not the seals of the shards
		return
	}
	api, name := s.d.admin(), s.d.name(f.stream.Name)
	st, err := api.Stream(s.Context(), name)
	testkit.Must(s, err)
	// The cluster balances the added shards. During a move, the admin API asks its caller to repeat a read, as a mirror does.
	page, err := adminretry.Do(s.Context(), func(ctx context.Context) (admin.LogPage, error) {
		return api.ReadLog(ctx, admin.ShardRef{Name: name, Incarnation: st.Incarnation, PageVersion: admin.StoredPages, MaxBytes: 1}, 0)
	})
	testkit.Must(s, err)
	s.equal(f.stream.Name+": sealed epoch of shard 0", page.SealedEpoch, f.additions)
}

// compactedFixture stores compressed batches and a tombstone in a compacted log.
type compactedFixture struct {
	stream client.Stream
	writes int
	want   map[string]string
}

func (f *compactedFixture) table(s session) *keytable.Table {
	table := keytable.New(s.T, s.d.name(f.stream.Name))
	table.Want = f.want
	return table
}

func (f *compactedFixture) write(s session) {
	f.writes++
	table, size := f.table(s), 16<<10+f.writes // the size makes the values of each write distinct
	table.Write(s.client, size, "replaced", "deleted", fmt.Sprint("key", f.writes), "replaced", "-deleted", "replaced")
	testkit.Retry(s, "compact "+f.stream.Name, pollInterval, func(context.Context) error {
		if log := table.Verify(s.d.admin()); log.Removals == 0 {
			return fmt.Errorf("got %+v, want removed records", log)
		}
		return nil
	})
}

func (f *compactedFixture) verify(s session) {
	s.equal(f.stream.Name+": uncompressed values", f.table(s).Verify(s.d.admin()).PlainValues, 0)
}

// producersFixture stores enough idempotent producers to cause a cutoff, after which their state has version 3.
type producersFixture struct {
	stream  client.Stream
	offsets [][]uint64 // by sequence and producer
}

func (f *producersFixture) write(s session) {
	if s.d.restored { // a backup has no producer state
		return
	}
	for range 3 {
		f.offsets = append(f.offsets, f.send(s, len(f.offsets)))
	}
}

func (f *producersFixture) verify(s session) {
	if s.d.restored {
		return
	}
	for _, sequence := range []int{0, len(f.offsets) - 1} {
		s.equal(fmt.Sprint(f.stream.Name, ": offsets of repeated batch ", sequence), f.send(s, sequence), f.offsets[sequence])
	}
}

// send publishes one batch of each producer, and returns their offsets. Together the batches fill a segment.
func (f *producersFixture) send(s session, sequence int) []uint64 {
	const producers = 32
	forwarder, err := s.client.NewForwarder(f.stream)
	testkit.Must(s, err)
	defer forwarder.Close()
	offsets, results := make([]uint64, producers), make(chan error, producers)
	for i := range offsets {
		forwarder.Send(&client.Forward{
			Shard: new(uint32(0)), Records: wire.RecordsOf(make([]byte, 3<<10)),
			Idempotent: true, Producer: uint64(i + 1), Sequence: uint64(sequence),
			Done: func(offset uint64, err error) { offsets[i] = offset; results <- err },
		})
	}
	for range offsets {
		testkit.Must(s, <-results)
	}
	return offsets
}
