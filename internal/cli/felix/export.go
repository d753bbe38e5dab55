package felix

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/copy/offline"
	"felix.dev/felix/internal/rules/shardplan"
	"felix.dev/felix/internal/text/term"
)

type exportOptions struct {
	data         string
	name         admin.Name // stream to export; an empty tenant matches any tenant
	incarnation  string
	shard        int
	from         uint64
	output       enumFlag
	includeState bool
}

func (a *app) exportCommand() *cobra.Command {
	o := &exportOptions{output: newEnumFlag("text", "json", "raw")}
	cmd := &cobra.Command{
		Use:   "export STREAM",
		Short: "Print records from a stopped broker's data directory",
		Long: `Print a stream's records from a data directory, in the formats of 'felix sub'. STREAM is
[[TENANT/]NAMESPACE/]NAME. The command needs no broker, quorum or token, and does not modify the directory.

` + keyOrderHelp + `

A cluster member has only the shards assigned to it, and its replicas may lack the newest records. If data is corrupt or
missing, the command prints the readable records and exits with status 1.`,
		Example: "  felix export --data ./data orders\n  felix export --data /mnt/survivor acme/shop/orders --shard 2 -o json",
		Args:    checkArgs(cobra.ExactArgs(1)),
	}
	f := cmd.Flags()
	f.StringVar(&o.data, "data", "data", "data directory")
	f.StringVar(&o.incarnation, "incarnation", "", "incarnation to read, if the directory has several")
	f.IntVar(&o.shard, "shard", -1, "shard to read, or -1 for all shards")
	f.Uint64Var(&o.from, "from", 0, "first offset to print (default the oldest)")
	f.BoolVar(&o.includeState, "state", false, "print the shards' state (commits, groups, cache entries) as JSON lines instead of records")
	cmd.MarkFlagsMutuallyExclusive("state", "from")
	o.output.register(cmd, "output", "o", "output format")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if o.name, err = parseQualified(args[0], ""); err != nil {
			return err
		}
		return a.export(cmd.Context(), o)
	}
	return cmd
}

func (a *app) export(ctx context.Context, o *exportOptions) error {
	if dir, pid := findRunningBroker(o.data); dir != "" {
		return fmt.Errorf("export: a broker%s is using %s; stop it or use 'felix sub'", pid, dir)
	}
	dir, err := offline.Open(o.data)
	if err != nil {
		return fmt.Errorf("export: %w", err)
	}
	defer dir.Close()
	shards, err := o.selectShards(dir)
	if err != nil {
		return fmt.Errorf("export: %w", err)
	}
	var errs []error
	for _, f := range dir.Faults {
		errs = append(errs, fmt.Errorf("%s: %w", f.Path, f.Err))
	}
	out := term.NewBuffered(a.env.Stdout)
	printShards, unit := o.printRecords, "record"
	if o.includeState {
		printShards, unit = printStates, "key"
	}
	var stored []shardplan.Range
	for s := range printShards(ctx, out, dir, shards) {
		if err := errors.Join(out.Flush(), context.Cause(ctx)); err != nil {
			return err
		}
		if s.err != nil {
			errs = append(errs, fmt.Errorf("shard %d: %w", s.index, s.err))
		}
		fmt.Fprintf(a.env.Stderr, "shard %d: %s\n", s.index, term.Plural(s.printed, unit))
		stored = append(stored, s.stored)
	}
	if !o.includeState {
		for _, hole := range exportHoles(dir.Entry(&shards[len(shards)-1]), o.from, stored) {
			fmt.Fprintf(a.env.Stderr, "warning: offsets %d to %d on shard %d are missing, so a key's last printed record may be outdated\n",
				hole.Start, hole.End-1, hole.Shard)
		}
	}
	if len(errs) > 0 {
		return fmt.Errorf("the export may be incomplete: %w", errors.Join(errs...))
	}
	return nil
}

// printRecords prints shards of a data directory. Without the stream's history, append times decide their order.
func (o *exportOptions) printRecords(ctx context.Context, out io.Writer, dir *offline.DataDir, shards []offline.Shard) iter.Seq[exportedShard] {
	logs := make([]shardLog, len(shards))
	for i := range shards {
		logs[i] = shardLog{shards[i].Index, o.from, func(visit func(seglog.Record) error) (shardplan.Range, error) { return dir.Scan(&shards[i], visit) }}
	}
	var layout *shardplan.Layout
	if e := dir.Entry(&shards[len(shards)-1]); e != nil {
		layout = new(e.Layout())
	}
	return printLogs(ctx, out, func() printer { return newPrinter(o.output.value) }, layout, logs)
}

// selectShards returns the requested shards of exactly one incarnation.
func (o *exportOptions) selectShards(dir *offline.DataDir) ([]offline.Shard, error) {
	shards := slices.DeleteFunc(slices.Clone(dir.Shards), func(s offline.Shard) bool {
		return s.Name.Stream != o.name.Stream || s.Name.Namespace != o.name.Namespace ||
			o.name.Tenant != "" && s.Name.Tenant != o.name.Tenant || o.incarnation != "" && s.Incarnation != o.incarnation
	})
	if slices.ContainsFunc(shards, func(s offline.Shard) bool { return !s.Stray }) {
		shards = slices.DeleteFunc(shards, func(s offline.Shard) bool { return s.Stray })
	}
	var choices []string
	for _, s := range shards {
		choices = append(choices, fmt.Sprintf("'%s --incarnation %s'", s.Name, s.Incarnation))
	}
	if choices = slices.Compact(choices); len(choices) > 1 {
		return nil, fmt.Errorf("several streams match; use %s", strings.Join(choices, " or "))
	}
	shards = slices.DeleteFunc(shards, func(s offline.Shard) bool { return o.shard != -1 && int(s.Index) != o.shard })
	if len(shards) == 0 {
		stream := formatStream(o.name.Namespace, o.name.Stream)
		if group, ok := dir.DivergedGroup(); ok {
			return nil, fmt.Errorf("%s is a quarantined replica of Raft group %d, and has no matching log of stream %q; "+
				"use the directory of the shard's GROUP in 'felix stream describe'", o.data, group, stream)
		}
		return nil, fmt.Errorf("%s has no matching log of stream %q; list its logs with 'felix inspect'", o.data, stream)
	}
	return shards, nil
}
