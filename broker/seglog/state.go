package seglog

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"math"
	"slices"

	"felix.dev/felix/broker/vfs"
)

// Layout of a state snapshot, which stores the owner's state at the start of a segment.
//
//	 0  8 bytes  "FELIXSTA"
//	 8  u16      version
//	10  u16      zero
//	12  u32      length of the state
//	16  u64      base offset of the segment
//	24  16 bytes incarnation
//	40  state
//	    u32      CRC-32C of all preceding bytes
const (
	stateMagic     = "FELIXSTA"
	stateHeaderLen = 40
)

var errBadState = errors.New("state snapshot is corrupt or belongs to another segment")

func appendState(dst []byte, base uint64, incarnation [16]byte, state []byte) []byte {
	start := len(dst)
	dst = append(dst, stateMagic...)
	dst = binary.BigEndian.AppendUint16(dst, formatVersion)
	dst = binary.BigEndian.AppendUint16(dst, 0)
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(state)))
	dst = binary.BigEndian.AppendUint64(dst, base)
	dst = append(dst, incarnation[:]...)
	dst = append(dst, state...)
	return binary.BigEndian.AppendUint32(dst, crc32.Checksum(dst[start:], castagnoli))
}

func parseState(b []byte, base uint64, incarnation [16]byte) ([]byte, error) {
	if len(b) < stateHeaderLen+4 || string(b[:8]) != stateMagic {
		return nil, errBadState
	}
	body, sum := b[:len(b)-4], binary.BigEndian.Uint32(b[len(b)-4:])
	if binary.BigEndian.Uint16(b[8:]) != formatVersion || uint64(binary.BigEndian.Uint32(b[12:])) != uint64(len(body)-stateHeaderLen) ||
		crc32.Checksum(body, castagnoli) != sum ||
		binary.BigEndian.Uint64(b[16:]) != base || [16]byte(b[24:40]) != incarnation {
		return nil, errBadState
	}
	return body[stateHeaderLen:], nil
}

func readState(fsys vfs.FS, dir string, base uint64, incarnation [16]byte) ([]byte, error) {
	b, err := vfs.ReadFile(fsys, pathIn(dir, base, stateSuffix))
	if err != nil {
		return nil, err
	}
	return parseState(b, base, incarnation)
}

// writeState writes the state snapshot for the segment that is about to start at base. The directory sync for
// that segment also makes the snapshot's name durable.
func (l *Log) writeState(base uint64) error {
	if l.cfg.SnapshotState == nil {
		return nil
	}
	state := l.cfg.SnapshotState()
	if uint64(len(state)) > math.MaxUint32 {
		return errors.New("seglog: state snapshot exceeds 4 GiB")
	}
	data := appendState(make([]byte, 0, stateHeaderLen+len(state)+4), base, l.cfg.Incarnation, state)
	return vfs.WriteFileSynced(l.fs, l.path(base, stateSuffix), data, filePerm)
}

// restoreState passes the newest intact snapshot to the owner and returns the index of the first segment to replay. A
// snapshot that is corrupt or unreadable is skipped. If skipping an unreadable snapshot would lose state, restoreState
// returns the I/O error instead, because a later Open may be able to read the snapshot.
func (l *Log) restoreState(segs []*segment, rec *Recovery) (from int, err error) {
	if l.cfg.RestoreState == nil {
		rec.StateFrom = segs[len(segs)-1].base
		return len(segs) - 1, nil
	}
	var unreadable error
	skipped := false // whether a newer snapshot exists but is unusable
	for i, s := range slices.Backward(segs) {
		base := s.base
		b, err := l.readStateOrSpare(base)
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, errBadState) {
			unreadable = err
		}
		if err == nil {
			err = l.cfg.RestoreState(b)
		}
		if err == nil {
			rec.StateFrom = base
			return i, l.checkReplay(rec, skipped, unreadable)
		}
		skipped = skipped || !errors.Is(err, fs.ErrNotExist)
		// A log's first segment has no snapshot, nor does a segment that was copied from another broker. Replay rebuilds
		// the state, so a missing snapshot matters only if earlier records were removed.
		if i > 0 && !errors.Is(err, fs.ErrNotExist) || i == 0 && !l.startsLog(base) {
			l.log.Warn("state snapshot is unusable, trying an older one", "dir", l.cfg.Dir, "offset", base, "err", err)
		}
	}
	rec.StateFrom = segs[0].base
	rec.StateLost = !l.startsLog(segs[0].base)
	return 0, l.checkReplay(rec, skipped, unreadable)
}

// checkReplay sets rec.StateLost if compacted records must stand in for a skipped snapshot, because they lack their
// producer fields. If state is lost, it returns the error of an unreadable snapshot.
func (l *Log) checkReplay(rec *Recovery, skipped bool, unreadable error) error {
	if skipped && l.Requires(FeatureCompacted) {
		m, err := readCompactionMarks(l.fs, l.cfg.Dir, l.cfg.Incarnation)
		rec.StateLost = rec.StateLost || rec.StateFrom < m.Point || err != nil && !errors.Is(err, fs.ErrNotExist)
	}
	if rec.StateLost && unreadable != nil {
		return l.wrapError("read state snapshot", unreadable)
	}
	return nil
}

// startsLog reports whether base may be the log's original first offset, at which no snapshot exists.
func (l *Log) startsLog(base uint64) bool {
	return base == l.cfg.First || slices.Contains(l.cfg.FormerFirsts, base)
}
