package statelog

import (
	"encoding/binary"
	"fmt"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/format/shardstate"
)

// Revision verifies the files of a closed shard and returns the revision of its state, without loading the state into
// memory. If [Lost] reports true for the error, the result is the last revision that is readable.
func (d Dir) Revision() (uint64, error) {
	revision, position, err := d.Describe()
	if err != nil {
		return 0, err
	}
	if len(position) != 8 {
		return 0, fmt.Errorf("%w: the snapshot does not belong to a Durable shard", shardstate.ErrCorrupt)
	}
	var empty *shardstate.State
	r := &replay{next: binary.BigEndian.Uint64(position), redo: func([]seglog.Record) error { return nil }}
	report, err := seglog.Scan(d.FS, d.path(), nil, func(record seglog.Record) error {
		r.batch = empty.Begin() // only the revision is needed, so each entry's changes are dropped
		err := r.add(record)
		revision = max(revision, r.batch.Finish().Revision())
		return err
	})
	if r.pending != nil {
		revision = max(revision, r.pending.revision)
	}
	switch {
	case err != nil:
	case len(report.Segments) == 0:
		err = errNoSegments
	case report.Verdict == seglog.VerdictRefused:
		err = fmt.Errorf("%w: %s", shardstate.ErrCorrupt, report.Problem.Reason)
	}
	return revision, err
}
