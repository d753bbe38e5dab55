package felix

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/copy/mirror"
	"felix.dev/felix/internal/rules/shardplan"
	"felix.dev/felix/internal/text/term"
)

func (a *app) mirrorExportCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "export STREAM",
		Short: "Print the records that only the target has",
		Long: `Print the records that 'felix mirror resync' would destroy, in the format of 'felix sub --json'. After a failover, run
it against the former source. If the clusters do not show where a shard began to differ, all its records are printed.`,
		Example: "  felix mirror export orders --source west.yaml > orders.jsonl",
		Args:    checkArgs(cobra.ExactArgs(1)),
	}
	return a.withMirror(cmd, func(ctx context.Context, m *mirrorSession) error {
		if err := m.loadSource(); err != nil {
			return err
		}
		extra, err := mirror.Runbook{Mirror: &m.Mirror}.FindExtra(ctx, m.Streams[0])
		if err == nil {
			err = a.printExtra(ctx, extra)
		}
		if err != nil {
			return fmt.Errorf("export %s: %w", m.Streams[0], err)
		}
		return nil
	})
}

func (a *app) printExtra(ctx context.Context, extra *mirror.Extra) error {
	layout, err := layoutOf(extra.Stream)
	if err != nil {
		return err
	}
	logs := make([]shardLog, len(extra.From))
	for i, from := range extra.From {
		logs[i] = shardLog{uint32(i), from, func(visit func(seglog.Record) error) (shardplan.Range, error) {
			return shardplan.Range{}, extra.Scan(ctx, i, visit)
		}}
	}
	out, printed := term.NewBuffered(a.env.Stdout), 0
	for s := range printLogs(ctx, out, "json", &layout, logs) {
		if err := errors.Join(s.err, out.Flush()); err != nil {
			return fmt.Errorf("the output is incomplete: shard %d: %w", s.index, err)
		}
		printed += s.printed
	}
	a.notice("exported %s", term.Plural(printed, "record"))
	return nil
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
