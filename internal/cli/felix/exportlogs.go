package felix

import (
	"context"
	"io"
	"iter"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/format/logpage"
	"felix.dev/felix/internal/rules/shardplan"
)

// shardLog is the log of one shard, of which the offsets from a given one on are printed.
type shardLog struct {
	index uint32
	from  uint64
	// scan visits the records, and returns the retained offsets.
	scan func(visit func(seglog.Record) error) (shardplan.Range, error)
}

// exportedShard is the result of printing a shard.
type exportedShard struct {
	index   uint32
	printed int
	stored  shardplan.Range // the retained offsets from --from on; unset with --state
	err     error
}

// printLogs merges logs that are sorted by index, and yields each when it is finished. Without a layout, append times decide.
func printLogs(ctx context.Context, out io.Writer, printerOfShard func() printer, layout *shardplan.Layout, logs []shardLog) iter.Seq[exportedShard] {
	ranked := layout == nil || layout.KeysSpanShards()
	if layout == nil {
		layout = &shardplan.Layout{}
	}
	merge := layout.NewMerge(logs[len(logs)-1].index + 1)
	return func(yield func(exportedShard) bool) {
		var finished exportedShard
		scans := map[uint32]func() (struct{}, bool){} // each prints until the merge selects another shard
		for _, log := range logs {
			resume, stop := iter.Pull(func(pause func(struct{}) bool) {
				finished = log.print(ctx, out, printerOfShard(), func(offset uint64, a *wire.Attributes) error {
					for ranked && !merge.Admit(merge.Ticket(offset, a)) {
						if !pause(struct{}{}) {
							return context.Canceled
						}
					}
					return nil
				})
			})
			defer stop()
			scans[log.index] = resume
		}
		for shard, ok := merge.Next(); ok; shard, ok = merge.Next() {
			if resume := scans[shard]; resume != nil {
				if _, paused := resume(); paused {
					continue
				}
				if !yield(finished) {
					return
				}
			}
			merge.Finish()
		}
	}
}

// print calls awaitTurn before it prints each record.
func (l shardLog) print(ctx context.Context, out io.Writer, p printer, awaitTurn func(offset uint64, a *wire.Attributes) error) exportedShard {
	n := 0
	var next, gap, skipped uint64
	stored, err := l.scan(func(r seglog.Record) error {
		events, err := logpage.Events(&r)
		if err != nil {
			return err
		}
		if n > 0 {
			gap += r.Base - min(next, r.Base)
		}
		if next = r.Next(); r.Kind != seglog.KindEvents && r.Base >= l.from {
			skipped += next - r.Base
		}
		attributes := events.Meta.Reader(r.TimeMicros)
		for i, payload := range events.All() {
			a := attributes.Next()
			if offset := r.Base + uint64(i); offset >= l.from {
				if err := awaitTurn(offset, &a); err != nil {
					return err
				}
				e := client.Event{Offset: offset, HasOffset: true, Gap: gap, Skipped: skipped, Payload: payload, Metadata: client.NewMetadata(a)}
				if err := p.print(out, l.index, e); err != nil {
					return err
				}
				n, gap, skipped = n+1, 0, 0
			}
		}
		return ctx.Err()
	})
	stored.Start = max(stored.Start, l.from)
	return exportedShard{l.index, n, stored, err}
}
