package seglog

import (
	"encoding/binary"
	"hash/crc32"
	"math"

	"felix.dev/felix/broker/vfs"
)

// Feature is a part of the format that earlier releases would ignore or misread.
type Feature uint8

const (
	// FeatureState means that the log is incomplete without the shard state that is stored in StateDirName.
	FeatureState Feature = iota
	// FeatureMetadata means that records can have keys, headers and publishers.
	FeatureMetadata
	// featureCompressed means that records can be compressed batches.
	featureCompressed
	// FeatureCompacted means that the log can have KindCompacted records and CompactionMarks.
	FeatureCompacted
	featureCount
)

// StateDirName is the subdirectory of a log that holds its shard's state.
const StateDirName = "state"

// markerVersion is the version in the segment header of a feature's marker file. No real segment has this version.
const markerVersion = 3

// base returns the base offset in the name of the feature's marker file. The file looks like a segment of an
// unsupported version, so a release that does not know the feature refuses to open the log.
func (f Feature) base() uint64 { return math.MaxUint64 - uint64(f) }

// Requires reports whether Require has marked the log as using f.
func (l *Log) Requires(f Feature) bool { return l.features[f].Load() }

// Require durably marks the log as using f, which older releases then refuse to open. Calls for f must not overlap.
func (l *Log) Require(f Feature) error {
	if l.Requires(f) {
		return nil
	}
	if l.active.Load() == nil { // Open may have failed to create the directory because the disk was full
		if err := l.createDir(); err != nil {
			return err
		}
	}
	if err := l.writeMarker(f); err != nil {
		return l.wrapNonFatal("write feature marker", err)
	}
	l.features[f].Store(true)
	return nil
}

func (l *Log) writeMarker(f Feature) error {
	path := l.path(f.base(), segmentSuffix)
	// One offset commit can mark thousands of logs, and a link needs neither an inode nor a data sync. Releases check a
	// header's version before its base offset. Some file systems have no links.
	if f == FeatureState && l.Requires(FeatureMetadata) && l.fs.Link(l.path(FeatureMetadata.base(), segmentSuffix), path) == nil {
		return l.fs.SyncDir(l.cfg.Dir)
	}
	b := encodeSegmentHeader(segmentHeader{base: f.base(), incarnation: l.cfg.Incarnation})
	binary.BigEndian.PutUint16(b[8:], markerVersion)
	binary.BigEndian.PutUint32(b[60:], crc32.Checksum(b[:60], castagnoli))
	return vfs.WriteFileAtomic(l.fs, path, b, filePerm)
}

// Requires reports whether the log in dir, which need not be open, is marked as using f.
func Requires(fsys vfs.FS, dir string, f Feature) (bool, error) {
	ls, err := listDir(fsys, dir)
	return ls.features[f], err
}
