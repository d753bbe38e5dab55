package seglog

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"path/filepath"

	"felix.dev/felix/broker/vfs"
)

// Compaction removes superseded values, and later the tombstones that superseded them. A crash or a reader can see a pass
// half done, so each kind of removal has one mark that is stored before the pass and one that is stored after it:
//
//	                   may be missing   certainly gone
//	superseded values  Point            Cleaned
//	tombstones         Purged           Swept
//
// For example, take keys a and b, where "a=-" is a tombstone and "?" is an event that may or may not remain:
//
//	offset          0    1    2    3      Point  Cleaned  Purged  Swept
//	as written      a=1  b=1  a=-  b=2    0      0        0       0
//	during pass 1   ?    ?    a=-  b=2    4      0        0       0
//	after pass 1              a=-  b=2    4      4        0       0
//	during pass 2             ?    b=2    4      4        3       0
//	after pass 2                   b=2    4      4        3       3
//
// Purged never passes Cleaned. If one pass removed both a=1 and its tombstone, a crash could leave only a=1.
//
// A copy can revive a=1 in the same way, which the copy rule prevents:
//
//	A copy restarts if the source's Purged exceeds both the copy's end and the copy's Cleaned.
//
// Three copies of the example pause, and continue after pass 2, when Purged is 3:
//
//   - A copy that read offsets 0 and 1 as written has a=1, and will never receive the tombstone. Its end is 2 and its
//     Cleaned is 0, so it restarts.
//   - A copy that read offsets 0 to 2 as written has the tombstone. Its end is 3, so it continues.
//   - A copy that read offsets 0 and 1 after pass 1 never had a=1. Its Cleaned is 4, so it continues. It has no value
//     for b yet, which is why a copy is complete only once it reaches Point.

// CompactedRecord returns a record that stands for count offsets whose events compaction removed.
func CompactedRecord(base uint64, count uint32, timeMicros int64) Record {
	return Record{Kind: KindCompacted, Base: base, Count: count, TimeMicros: timeMicros}
}

// CompactionMarks describes what compaction has removed from a log or a copy of one. Point and Purged limit what may be
// missing, and Cleaned and Swept state what is certainly gone. All are zero if the log was never compacted, and all can
// exceed the end of an incomplete copy.
type CompactionMarks struct {
	Point   uint64 // an event may be missing if a later event below Point has its key
	Cleaned uint64 // no event remains if a later event below Cleaned has its key
	Purged  uint64 // tombstones below Purged may be missing
	Swept   uint64 // no tombstone remains below Swept, except for CompactOptions.Keep
}

// Through returns the marks that describe records which were read after m and before later.
func (m CompactionMarks) Through(later CompactionMarks) CompactionMarks {
	return CompactionMarks{
		Point: max(m.Point, later.Point), Purged: max(m.Purged, later.Purged),
		Cleaned: min(m.Cleaned, later.Cleaned), Swept: min(m.Swept, later.Swept),
	}
}

// Copy applies the copy rule. m describes a copy that ends at end, and source describes the records to append. Copy
// returns the marks to store before the append. If restart is true, the copy may contain a value whose tombstone the
// source has purged, so the caller must discard the copy. Records that were never compacted have zero marks.
func (m CompactionMarks) Copy(source CompactionMarks, end uint64, empty bool) (next CompactionMarks, restart bool) {
	if empty {
		return source, false
	}
	if source.Purged > max(end, m.Cleaned) {
		return m, true
	}
	// The source's marks matter only from end onwards. That keeps Purged at or below Cleaned, without which copies of
	// this copy would restart at every page.
	next = CompactionMarks{
		Point:   max(m.Point, source.Point),
		Cleaned: min(m.Cleaned, max(source.Cleaned, end)),
		Purged:  min(m.Purged, end),
		Swept:   min(m.Swept, max(source.Swept, end)),
	}
	if source.Purged > end {
		next.Purged = source.Purged
	}
	return next, false
}

// Complete reports whether a copy that ends at end has every event that replaced a removed one.
func (m CompactionMarks) Complete(end uint64) bool { return end >= m.Point }

// Settled reports whether Log.Compact has nothing to do for the given offsets.
func (m CompactionMarks) Settled(point, tombstones uint64) bool {
	point = max(point, m.Point)
	return m.Cleaned >= point && m.Swept >= min(max(tombstones, m.Purged), point)
}

// CompactionMarks returns the log's durable marks. To describe records, call it before and after reading them, and
// combine the results with Through.
func (l *Log) CompactionMarks() CompactionMarks {
	if m := l.compaction.marks.Load(); m != nil {
		return *m
	}
	return CompactionMarks{}
}

// AcceptCopy applies CompactionMarks.Copy to the log and stores the result. Call it before appending records that were
// copied from a log with the given marks and that end at pageEnd. If restart is true, nothing has changed, and the
// caller must empty the log. Appends beyond pageEnd count as never compacted.
func (l *Log) AcceptCopy(source CompactionMarks, pageEnd uint64) (restart bool, err error) {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	if source == (CompactionMarks{}) && l.CompactionMarks() == source {
		return false, nil
	}
	if err := l.Err(); err != nil {
		return false, err
	}
	if l.pendingRepair != nil { // the repair after a Reset deletes the marks
		if err := l.runRepair(); err != nil {
			return false, err
		}
	}
	if restart, err = l.applyCopyRule(source); err == nil && !restart {
		l.compaction.copyEnd = pageEnd
	}
	return restart, err
}

// applyCopyRule stores the marks for appending records that source describes. The caller holds appendMu.
func (l *Log) applyCopyRule(source CompactionMarks) (restart bool, err error) {
	l.compaction.copyEnd = 0
	l.trimMu.Lock()
	defer l.trimMu.Unlock()
	next, restart := l.CompactionMarks().Copy(source, l.Next(), l.firstStored() == l.Next())
	return restart, l.storeCompactionMarks(next)
}

// capCompactionMarks lowers marks that lie beyond the log's end, before an append up to next that AcceptCopy has not
// announced. The caller holds appendMu.
func (l *Log) capCompactionMarks(next uint64) error {
	if l.CompactionMarks().Cleaned <= l.Next() && !l.compaction.marksInDoubt.Load() || next <= l.compaction.copyEnd {
		return nil
	}
	_, err := l.applyCopyRule(CompactionMarks{})
	return err
}

// storeCompactionMarks durably replaces the marks. The caller holds trimMu.
func (l *Log) storeCompactionMarks(m CompactionMarks) error {
	c := &l.compaction
	if m == l.CompactionMarks() && !c.marksInDoubt.Load() {
		return nil
	}
	if err := l.Require(FeatureCompacted); err != nil {
		return err
	}
	err := vfs.WriteFileAtomic(l.fs, filepath.Join(l.cfg.Dir, compactionName), encodeCompactionMarks(m, l.cfg.Incarnation), filePerm)
	if err != nil {
		if m.Cleaned > l.Next() {
			c.marksInDoubt.Store(true)
		}
		return l.wrapNonFatal("store the compaction marks", err)
	}
	c.marksInDoubt.Store(false)
	c.marks.Store(&m)
	return nil
}

// requireCompacted marks the log before it receives a KindCompacted record.
func (l *Log) requireCompacted() error {
	if l.Requires(FeatureCompacted) {
		return nil
	}
	l.trimMu.Lock()
	defer l.trimMu.Unlock()
	return l.Require(FeatureCompacted)
}

// The marks cannot be rebuilt from the records, so their file contains this layout twice.
//
//	 0  8 bytes  "FELIXCMP"
//	 8  u16      version
//	10  6 bytes  zero
//	16  16 bytes incarnation
//	32  4 × u64  Point, Cleaned, Purged, Swept
//	64  u32      CRC-32C of all preceding bytes
const (
	compactionMagic    = "FELIXCMP"
	compactionMarksLen = 68
)

var errBadCompactionMarks = errors.New(compactionName + " is corrupt or belongs to another log")

func encodeCompactionMarks(m CompactionMarks, incarnation [16]byte) []byte {
	b := binary.BigEndian.AppendUint16([]byte(compactionMagic), formatVersion)
	b = append(append(b, make([]byte, 6)...), incarnation[:]...)
	for _, v := range [...]uint64{m.Point, m.Cleaned, m.Purged, m.Swept} {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
	return append(b, b...)
}

func parseCompactionMarks(b []byte, incarnation [16]byte) (CompactionMarks, error) {
	for u64 := binary.BigEndian.Uint64; len(b) >= compactionMarksLen; b = b[compactionMarksLen:] {
		m := CompactionMarks{Point: u64(b[32:]), Cleaned: u64(b[40:]), Purged: u64(b[48:]), Swept: u64(b[56:])}
		if string(encodeCompactionMarks(m, incarnation)[:compactionMarksLen]) == string(b[:compactionMarksLen]) {
			return m, nil
		}
	}
	return CompactionMarks{}, errBadCompactionMarks
}

func readCompactionMarks(fsys vfs.FS, dir string, incarnation [16]byte) (CompactionMarks, error) {
	b, err := vfs.ReadFile(fsys, filepath.Join(dir, compactionName))
	if err != nil {
		return CompactionMarks{}, err
	}
	return parseCompactionMarks(b, incarnation)
}

// restoreCompactionMarks loads the marks of a log that has segments. If they are corrupt, so is the log, and any
// tombstone counts as purged.
func (l *Log) restoreCompactionMarks(ls *dirListing) error {
	if !ls.hasCompaction {
		return nil
	}
	if len(ls.segments) == 0 { // a crash interrupted Reset or Remove
		if l.pendingRepair != nil {
			l.pendingRepair.reset = true
		}
		return nil
	}
	m, err := readCompactionMarks(l.fs, l.cfg.Dir, l.cfg.Incarnation)
	if errors.Is(err, errBadCompactionMarks) {
		l.setCorrupt(&CorruptionError{Segment: ls.segments[0], Offset: l.Oldest(), Reason: err.Error()})
		m = CompactionMarks{Point: l.Next(), Purged: l.Next()}
	} else if err != nil {
		return l.wrapError("read the compaction marks", err)
	}
	l.compaction.marks.Store(&m)
	return nil
}

// checkCompactionMarks adds the marks to the report.
func (in *inspector) checkCompactionMarks() (err error) {
	if !in.listing.hasCompaction || !in.hasIncarnation {
		return nil
	}
	in.report.Compaction, err = readCompactionMarks(in.fs, in.report.Dir, in.report.Incarnation)
	if errors.Is(err, errBadCompactionMarks) {
		in.addProblem(&Problem{Segment: in.listing.segments[0], Offset: in.report.Oldest, Reason: err.Error()}, nil)
		return nil
	}
	return err
}
