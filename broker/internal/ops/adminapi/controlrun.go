package adminapi

import (
	"cmp"
	"context"
	"encoding/binary"
	"slices"

	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/format/shardstate"
)

// describeFinalControlRun stores shardstate.KeyControlRun if an imported log ends in a trim whose state was not imported.
// Otherwise a read up to the end would wait for an event after the trim.
func describeFinalControlRun(ctx context.Context, s *backend.Shard) error {
	first, end, err := finalControlRun(ctx, s)
	if err != nil || s.Tables().RewindControl(end) <= first {
		return err
	}
	entry := shardstate.Entry{Value: binary.BigEndian.AppendUint64(nil, first), Version: end}
	page := shardstate.AppendChanges(nil, shardstate.Change{Table: shardstate.TableShard, Key: shardstate.KeyControlRun, Entry: entry})
	_, err = s.Execute(ctx, shardstate.Command{Machine: shardstate.MachineLoad, Data: page, Privileged: true})
	return err
}

// finalControlRun returns the offsets of the consecutive control records that only gaps follow. The range can be empty.
func finalControlRun(ctx context.Context, s *backend.Shard) (first, end uint64, _ error) {
	end = s.Mark()
	for first = end; first > s.Oldest(); {
		records, _, err := s.Archive.StoredRecords(first-1, 1)
		if err := cmp.Or(err, context.Cause(ctx)); err != nil {
			return 0, 0, err
		}
		switch i := slices.IndexFunc(records, func(r seglog.Record) bool { return r.Base < first && first <= r.Next() }); {
		case i >= 0 && records[i].Kind == seglog.KindGenerationStart:
			first = records[i].Base
		case i >= 0 && records[i].Kind == seglog.KindGap && first == end:
			first, end = records[i].Base, records[i].Base
		default:
			return first, end, nil
		}
	}
	return first, end, nil
}
