package felix

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/copy/mirror"
	"felix.dev/felix/internal/rules/shardplan"
	"felix.dev/felix/internal/text/term"
)

func (a *app) mirrorExportCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "export STREAM",
		Short: "Print the records that only the target has",
		Long: `Print the records that 'felix mirror resync' would destroy, in the format of 'felix sub --json'. After a failover, run
it against the former source. If the clusters do not show where a shard began to differ, all its records are printed.

The keyed records of a compacted stream have the field "failback". It makes 'felix pub --from-json' skip a key that the
destination has written since.`,
		Example: "  felix mirror export orders --source west.yaml > orders.jsonl",
		Args:    checkArgs(cobra.ExactArgs(1)),
	}
	return a.withMirror(cmd, func(ctx context.Context, m *mirrorSession) error {
		if err := m.loadSource(); err != nil {
			return err
		}
		extra, err := mirror.Runbook{Mirror: &m.Mirror}.FindExtra(ctx, m.Streams[0])
		if err == nil {
			err = a.printExtra(ctx, a.env.Stdout, extra)
		}
		if err == nil && len(extra.Lost) > 0 { // a script must not continue with a resync
			err = fmt.Errorf("the output has every shard except the lost shards %v", extra.Lost)
		}
		if err != nil {
			return fmt.Errorf("export %s: %w", m.Streams[0], err)
		}
		return nil
	})
}

// maxIndexedKeys limits the memory of an export to about 64 MiB.
const maxIndexedKeys = 1 << 19

var errTooManyKeys = errors.New("too many keys for one pass")

// extraExport prints the records of a mirror.Extra.
type extraExport struct {
	*mirror.Extra

	out     io.Writer
	maxKeys int
	printed int
	keyed   bool // whether a printed record has a key
}

// printerFunc is a function that prints a record.
type printerFunc func(shard uint32, e client.Event) error

func (f printerFunc) print(_ io.Writer, shard uint32, e client.Event) error { return f(shard, e) }

func (a *app) printExtra(ctx context.Context, w io.Writer, extra *mirror.Extra) error {
	out := term.NewBuffered(w)
	x := &extraExport{Extra: extra, out: out, maxKeys: maxIndexedKeys}
	if err := errors.Join(x.printPart(ctx, 0, 0), out.Flush()); err != nil {
		return fmt.Errorf("the output is incomplete: %w", err)
	}
	a.notice("exported %s", term.Plural(x.printed, "record"))
	if x.keyed && !extra.Compacted {
		a.notice("the stream is not compacted, so 'felix pub --from-json' appends all these records, and each becomes the latest of its key even if the other cluster has a newer one")
	}
	return nil
}

// scan visits the records in the order of each key's writes.
func (x *extraExport) scan(ctx context.Context, visit printerFunc) error {
	layout, err := layoutOf(x.Stream)
	if err != nil {
		return err
	}
	logs := make([]shardLog, len(x.From))
	for i, from := range x.From {
		logs[i] = shardLog{uint32(i), from, func(visit func(seglog.Record) error) (shardplan.Range, error) {
			return shardplan.Range{}, x.Scan(ctx, i, visit)
		}}
	}
	for s := range printLogs(ctx, nil, func() printer { return visit }, &layout, logs) {
		if s.err != nil {
			return fmt.Errorf("shard %d: %w", s.index, s.err)
		}
	}
	return nil
}

// printPart prints the records whose key's hash has the given bits under mask. Records without a key have the hash 0.
//
// For a compacted stream, a first scan finds the last record of each key, and the second marks the others as superseded.
// A publish of the export then writes each key once, so that it can be repeated after an interruption. A part with too
// many keys is halved, which retains the order of each key's records.
func (x *extraExport) printPart(ctx context.Context, mask, bits uint64) error {
	type position struct {
		shard  uint32
		offset uint64
	}
	hashInPart := func(e client.Event) (hash [16]byte, inPart bool) {
		if x.Compacted && e.Metadata.Keyed {
			sum := sha256.Sum256(e.Metadata.Key)
			hash = [16]byte(sum[:16])
		}
		return hash, binary.BigEndian.Uint64(hash[:])&mask == bits
	}
	last := map[[16]byte]position{}
	if x.Compacted {
		err := x.scan(ctx, func(shard uint32, e client.Event) error {
			if hash, inPart := hashInPart(e); inPart && e.Metadata.Keyed {
				last[hash] = position{shard, e.Offset}
			}
			if len(last) > x.maxKeys {
				return errTooManyKeys
			}
			return nil
		})
		if errors.Is(err, errTooManyKeys) {
			last = nil
			if err := x.printPart(ctx, mask<<1|1, bits); err != nil {
				return err
			}
			return x.printPart(ctx, mask<<1|1, bits|(mask+1))
		}
		if err != nil {
			return err
		}
	}
	return x.scan(ctx, func(shard uint32, e client.Event) error {
		hash, inPart := hashInPart(e)
		if !inPart {
			return nil
		}
		r := newJSONRecord(shard, e)
		if x.Compacted && e.Metadata.Keyed {
			if last[hash] == (position{shard, e.Offset}) {
				delete(last, hash) // the stream of a drill can have gained later records
			}
			_, superseded := last[hash]
			r.Failback = &jsonFailback{Superseded: superseded}
			if x.TombstoneLifetime > 0 {
				r.Failback.DeletionsKnownUntil = e.Metadata.Time.Add(x.TombstoneLifetime).UTC()
			}
		}
		x.printed++
		x.keyed = x.keyed || e.Metadata.Keyed
		return r.write(x.out)
	})
}

func layoutOf(st *admin.Stream) (shardplan.Layout, error) {
	spec, err := st.Spec.CatalogSpec()
	layout := shardplan.Layout{Shards: st.Spec.Shards, Routing: spec.Routing, History: st.ShardHistory, Epoch: st.EndedEpochs + 1, Routed: st.Routed}
	if len(st.RoutedTails) > 0 {
		layout.RoutedTails = &st.RoutedTails
	}
	if len(st.Placements) > 0 {
		layout.Placements = &st.Placements
	}
	return layout, err
}
