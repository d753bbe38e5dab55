package local

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/format/statelog"
)

// ErrBehind is wrapped by the error of Backend.Verify if the shard lacks data that another copy has.
var ErrBehind = errors.New("the owner lacks data that the copy has")

var errUnproven = errors.New("compaction has changed the copy's last record on the owner, which could hide a volume rollback")

// Checksum returns the value of datadir.Extent.Last for a record. It is never 0.
func Checksum(r *seglog.Record) uint64 {
	header := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, r.Base), uint64(r.TimeMicros))
	return 1<<32 | uint64(crc32.Update(crc32.ChecksumIEEE(header), crc32.IEEETable, r.Frame))
}

// extentOf returns the extent of an open log up to the offset end.
func extentOf(log *seglog.Log, end uint64, state *shardstate.State) datadir.Extent {
	x := datadir.Extent{End: end, Revision: state.Revision()}
	if end > log.Oldest() {
		if last, _, err := log.Records(end-1, 1, nil); err == nil && len(last) > 0 {
			x.Last = Checksum(&last[0])
		}
	}
	return x
}

// measure returns the extent of a closed shard. If its marker does not record the extent, measure reads the files. It
// neither modifies them nor loads the state into memory. Corrupt data does not count.
func (b *Backend) measure(ctx context.Context, e *catalog.Entry, shard int) (x datadir.Extent, _ error) {
	dir := datadir.ShardDir(b.cfg.DataDir, e, shard)
	marker, err := datadir.ReadTransfer(b.cfg.Volume, dir)
	if err != nil {
		return x, err
	}
	if marker.Extent != nil {
		return *marker.Extent, nil
	}
	_, err = seglog.Scan(b.cfg.FS, dir, nil, func(r seglog.Record) error {
		x.End, x.Last = r.Next(), Checksum(&r)
		return context.Cause(ctx)
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return x, err
	}
	if x.Revision, err = (statelog.Dir{FS: b.cfg.FS, Shard: dir}).Revision(); err != nil && !statelog.Lost(err) {
		return x, err
	}
	return x, nil
}

// Verify checks that an open Durable shard is intact and contains another copy's extent. It reads about maxBytes of
// records from the given offset and returns the offset at which to continue. The check is complete once that offset
// reaches want.End.
func (b *Backend) Verify(k *Shard, want datadir.Extent, from uint64, maxBytes int) (next uint64, _ error) {
	if err := errors.Join(k.Segments.Err(), k.Health.Corruption()); err != nil {
		return 0, err
	}
	// A later call continues a check whose first call has compared the last record.
	if err := k.contains(want); err != nil && (!errors.Is(err, errUnproven) || from == 0 && !b.wasHanded(k, want)) {
		return 0, err
	}
	var buf []byte
	for next = max(from, k.Oldest()); next < want.End; next = max(next, k.Oldest()) {
		if maxBytes <= 0 {
			return next, nil
		}
		records, page, err := k.Segments.StoredRecords(next, min(maxBytes, verifyBufferBytes), buf)
		if removed, ok := errors.AsType[*seglog.TooOldError](err); ok && removed.Oldest > next {
			next = removed.Oldest
			continue
		}
		if err != nil {
			k.Health.ReadFailed(err)
			return 0, err
		}
		if len(records) == 0 {
			return 0, fmt.Errorf("the log has no record at offset %d", next)
		}
		next, buf, maxBytes = records[len(records)-1].Next(), page, maxBytes-max(len(page), len(records))
	}
	if k.Segments.Requires(seglog.FeatureState) {
		return next, statelog.Dir{FS: b.cfg.FS, Shard: k.dir}.Verify()
	}
	return next, nil
}

const verifyBufferBytes = 256 << 10

// wasHanded reports whether the shard's receipt records a handover of the extent. The receipt is written after the
// records, so a volume that was rolled back to lack them also lacks the receipt.
func (b *Backend) wasHanded(k *Shard, want datadir.Extent) bool {
	marker, err := datadir.ReadReceipt(b.cfg.Volume, k.dir)
	return err == nil && marker.Includes(want)
}

// Handovers returns datadir.Transfer.Handovers of the shard's receipt. An unreadable receipt has none, which only retains
// old copies.
func (b *Backend) Handovers(k *Shard) map[string]datadir.Extent {
	receipt, _ := datadir.ReadReceipt(b.cfg.Volume, k.dir)
	return receipt.Handovers
}

// mayBeRewritten reports whether compaction can have changed a record, by removing it or the start of its batch.
func (k *Shard) mayBeRewritten(r *seglog.Record) bool {
	switch point := k.Segments.CompactionMarks().Point; {
	case r.Kind == seglog.KindCompacted:
		return true
	case point == 0 || r.Base > point || r.Kind != seglog.KindEvents:
		return false
	case r.Base <= k.Oldest():
		return true
	}
	before, _, _ := k.Segments.StoredRecords(r.Base-1, 1, nil) // after an error, the other copy is retained
	return len(before) > 0 && before[0].Kind == seglog.KindCompacted
}

// contains returns an error unless the shard reaches as far as want. It also compares the last record, because a shard
// that was restored from an old volume reuses offsets.
func (k *Shard) contains(want datadir.Extent) error {
	if end := k.Mark(); end < want.End {
		return fmt.Errorf("%w: its log ends at offset %d instead of %d", ErrBehind, end, want.End)
	}
	if revision := k.Tables().Revision(); revision < want.Revision {
		return fmt.Errorf("%w: its state has revision %d instead of %d", ErrBehind, revision, want.Revision)
	}
	if want.Last == 0 || want.End <= k.Oldest() {
		return nil
	}
	last, _, err := k.Segments.Records(want.End-1, 1, nil)
	if err != nil {
		k.Health.ReadFailed(err)
		return err
	}
	switch {
	case len(last) > 0 && Checksum(&last[0]) == want.Last:
		return nil
	case len(last) > 0 && k.mayBeRewritten(&last[0]):
		return errUnproven
	}
	return fmt.Errorf("%w: it has a different record at offset %d", ErrBehind, want.End-1)
}
