package seglog

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"felix.dev/felix/broker/vfs"
)

const (
	segmentSuffix   = ".log"
	indexSuffix     = ".idx"
	stateSuffix     = ".state"
	markName        = "durable.mark"
	compactionName  = "compaction.mark"
	spareStateName  = "compaction.state"
	startName       = "start.mark"
	skippedName     = "skipped" + vfs.TempSuffix     // the suffix makes releases that do not know the file delete it
	newestName      = "newest" + vfs.TempSuffix      // likewise
	timeIndexName   = "times" + vfs.TempSuffix       // likewise
	newSegmentName  = "segment" + vfs.TempSuffix     // a segment that a roll is creating
	replacementName = "compacted" + vfs.TempSuffix   // a segment that compaction is writing
	preparedName    = "prepared-%d" + vfs.TempSuffix // a zero-filled file for the next roll
	baseDigits      = 20
)

// StagedCopyName is the file in a log's directory in which the owner may collect records that will replace the log's.
// Reset and Clear leave the file. Remove deletes it, and so do earlier releases.
const StagedCopyName = "staged" + vfs.TempSuffix

// ReceiptName is the file in a log's directory in which the owner records the moves that brought the log there.
// Earlier releases, which would not keep it up to date, delete it.
const ReceiptName = "received" + vfs.TempSuffix

func segmentName(base uint64) string { return fmt.Sprintf("%0*d%s", baseDigits, base, segmentSuffix) }

func (l *Log) path(base uint64, suffix string) string { return pathIn(l.cfg.Dir, base, suffix) }

func pathIn(dir string, base uint64, suffix string) string {
	return filepath.Join(dir, fmt.Sprintf("%0*d%s", baseDigits, base, suffix))
}

// dirListing is the contents of a log's directory by file type. Base offsets are in ascending order.
type dirListing struct {
	segments       []uint64
	indexes        []uint64
	states         []uint64
	keyRuns        []string // files of the key index
	temps          []string // unfinished files, which contain no acknowledged data
	features       [featureCount]bool
	hasDurableMark bool
	hasStartMark   bool
	hasSkipped     bool
	hasNewest      bool
	hasTimeIndex   bool
	hasCompaction  bool
	hasSpareState  bool
	hasStagedCopy  bool
	other          []string
}

// auxiliaryFiles returns the names of the marks, indexes and snapshots.
func (ls *dirListing) auxiliaryFiles() []string {
	names := slices.Clone(ls.keyRuns)
	if ls.hasSkipped {
		names = append(names, skippedName)
	}
	if ls.hasNewest {
		names = append(names, newestName)
	}
	if ls.hasTimeIndex {
		names = append(names, timeIndexName)
	}
	if ls.hasSpareState {
		names = append(names, spareStateName)
	}
	if ls.hasStartMark {
		names = append(names, startName)
	}
	if ls.hasDurableMark {
		names = append(names, markName)
	}
	for _, base := range ls.indexes {
		names = append(names, pathIn("", base, indexSuffix))
	}
	for _, base := range ls.states {
		names = append(names, pathIn("", base, stateSuffix))
	}
	return names
}

// listDir classifies the files in a log's directory. A missing directory is treated as empty.
func listDir(fsys vfs.FS, dir string) (dirListing, error) {
	var ls dirListing
	entries, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return ls, nil
	}
	if err != nil {
		return ls, fmt.Errorf("seglog: list %s: %w", dir, err)
	}
	for _, e := range entries {
		name := e.Name()
		base, suffix, ok := parseName(name)
		switch {
		case e.IsDir(), name == ReceiptName:
			ls.other = append(ls.other, name)
		case ok && suffix == segmentSuffix && base > featureCount.base():
			ls.features[Feature(0).base()-base] = true
		case ok && suffix == segmentSuffix:
			ls.segments = append(ls.segments, base)
		case ok && suffix == indexSuffix:
			ls.indexes = append(ls.indexes, base)
		case ok && suffix == stateSuffix:
			ls.states = append(ls.states, base)
		case name == markName:
			ls.hasDurableMark = true
		case name == skippedName:
			ls.hasSkipped = true
		case name == newestName:
			ls.hasNewest = true
		case name == timeIndexName:
			ls.hasTimeIndex = true
		case name == compactionName:
			ls.hasCompaction = true
		case name == spareStateName:
			ls.hasSpareState = true
		case name == StagedCopyName:
			ls.hasStagedCopy = true
		case name == startName:
			ls.hasStartMark = true
		case strings.HasSuffix(name, keyRunSuffix):
			ls.keyRuns = append(ls.keyRuns, name)
		case strings.HasSuffix(name, vfs.TempSuffix):
			ls.temps = append(ls.temps, name)
		default:
			ls.other = append(ls.other, name)
		}
	}
	for _, s := range [][]uint64{ls.segments, ls.indexes, ls.states} {
		slices.SortFunc(s, cmp.Compare[uint64])
	}
	return ls, nil
}

func parseName(name string) (base uint64, suffix string, ok bool) {
	if len(name) <= baseDigits {
		return 0, "", false
	}
	base, err := strconv.ParseUint(name[:baseDigits], 10, 64)
	if err != nil {
		return 0, "", false
	}
	suffix = name[baseDigits:]
	return base, suffix, suffix == segmentSuffix || suffix == indexSuffix || suffix == stateSuffix
}
