package felix

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/text/term"
	"felix.dev/felix/internal/text/usertext"
)

func (a *app) streamCommand() *cobra.Command {
	cmd := newParentCommand("stream", "Manage streams",
		"Create, list, describe, update and delete streams through the admin API, or trim their shards.",
		`  felix stream create orders --durability Durable --retain-bytes 10GiB
  felix stream list
  felix stream describe orders
  felix stream update orders --on-full CatchUp
  felix stream delete orders`)
	cmd.AddCommand(a.streamCreate(), a.streamList(), a.streamDescribe(), a.streamUpdate(), a.streamTrim(), a.streamDelete())
	return cmd
}

func (a *app) streamCreate() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "create STREAM",
		Short: "Create a stream",
		Long: `Create a stream. The command also succeeds if the stream already exists with the same settings. Select the storage
with --durability:

  Durable    one broker's disk; with --fsync Always, acknowledged records survive a crash or power loss
  Memory     one broker's memory; only recent records are retained, and a restart loses them
  Quorum     replicated with Raft in a cluster; tolerates the loss of a minority of replicas
  Postgres   a PostgreSQL table that applications append to in their own transactions (see docs/guides/postgres.md)`,
		Example: `  felix stream create orders
  felix stream create shop/orders --shards 4 --retain-age 168h
  felix stream create ticks --durability Memory --tail-bytes 128MiB
  felix stream create events --durability Postgres --dsn-file /etc/felix/postgres/shop`,
		Args: checkArgs(cobra.ExactArgs(1)),
	}
	a.addConnectionFlags(cmd)
	s := newStreamFlags(cmd, true)
	output := outputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if s.shards == 0 {
			return usagef("--shards must be at least 1")
		}
		return a.withAdmin(cmd.Context(), func(ctx context.Context, q adminClient) error {
			name, err := q.parseStreamName(args[0])
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(ctx, adminTimeout)
			defer cancel()
			st, created, err := q.CreateStream(ctx, s.spec(name), rand.Text())
			if err != nil {
				return fmt.Errorf("create %s: %w", formatStream(name.Namespace, name.Stream), explainExisting("stream", err))
			}
			a.printWarnings(append(s.storage.warnings(&st.Spec), st.Warnings...))
			if st.Spec.Database.DSNFile != "" && len(st.Shards) > 0 && st.Shards[0].Error != "" {
				_, _ = fmt.Fprintf(a.env.Stderr, "warning: the stream is not usable yet: %q\n", problemOf(&st.Shards[0]))
			}
			if output.value != "table" {
				return printAs(a.env.Stdout, output.value, st, nil)
			}
			verb := "created"
			if !created {
				verb = "already exists with these settings:"
			}
			_, err = fmt.Fprintf(a.env.Stdout, "%s %s (%s, %s)\n", verb, formatStream(name.Namespace, name.Stream),
				st.Spec.Durability, term.Plural(len(st.Shards), "shard"))
			return err
		})
	}
	return cmd
}

// explainExisting adds the remedy to the error for a stream or cache that exists with other settings.
func explainExisting(kind string, err error) error {
	if !errors.Is(err, &admin.Error{Code: admin.CodeAlreadyExists}) {
		return err
	}
	return fmt.Errorf("%w; change the existing %s with 'felix %s update', or choose another name", err, kind, kind)
}

func (a *app) streamList() *cobra.Command {
	cmd := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List streams",
		Long: `List the streams that your token can see. RECORDS counts retained offsets, so it includes the control records that
leader changes and trims write. While a shard is unavailable, RECORDS and SIZE are "unknown", or end in "+" if they
count only the other shards.`,
		Example: "  felix stream list\n  felix stream list --namespace shop -o json",
		Args:    checkArgs(cobra.NoArgs),
	}
	a.addConnectionFlags(cmd)
	namespace := cmd.Flags().String("namespace", "", "list only streams in this namespace")
	scope := tenantScopeFlag(cmd)
	output := outputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return a.withAdmin(cmd.Context(), func(ctx context.Context, q adminClient) error {
			ctx, cancel := context.WithTimeout(ctx, adminTimeout)
			defer cancel()
			streams, err := q.Streams(ctx, scope.filter(q), *namespace)
			if err != nil {
				return fmt.Errorf("list streams: %w", err)
			}
			if streams == nil {
				streams = []admin.Stream{} // encode an empty list as [] instead of null
			}
			if len(streams) == 0 && output.value == "table" {
				hint := "create one with 'felix stream create NAME'"
				if reason := diagnoseToken(q.settings, time.Now()); reason != "" {
					hint = reason
				}
				fmt.Fprintln(a.env.Stderr, "no streams are visible to this token; "+hint)
				return nil
			}
			return printAs(a.env.Stdout, output.value, streams, func() *term.Table { return streamTable(*scope, streams) })
		})
	}
	return cmd
}

func (a *app) streamDescribe() *cobra.Command {
	cmd := &cobra.Command{
		Use: "describe STREAM", Aliases: []string{"get"}, Short: "Show a stream's settings and shards",
		Example: "  felix stream describe orders\n  felix stream describe shop/orders -o yaml",
		Args:    checkArgs(cobra.ExactArgs(1)),
	}
	a.addConnectionFlags(cmd)
	a.completeStreams(cmd, 1)
	output := outputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return a.withStream(cmd, args[0], func(_ context.Context, _ adminClient, st admin.Stream) error {
			if output.value != "table" {
				return printAs(a.env.Stdout, output.value, st, nil)
			}
			return describeStream(a.env.Stdout, st)
		})
	}
	return cmd
}

func (a *app) streamUpdate() *cobra.Command {
	cmd := &cobra.Command{
		Use: "update STREAM", Short: "Update a stream's settings",
		Long: `Update a stream's settings while it is in use. Settings that you omit are unchanged. The shard count can only
increase. The name, durability and routing are immutable.`,
		Example: "  felix stream update orders --retain-bytes 50GiB --on-full CatchUp\n  felix stream update orders --shards 8",
		Args:    checkArgs(cobra.ExactArgs(1)),
	}
	a.addConnectionFlags(cmd)
	a.completeStreams(cmd, 1)
	s := newStreamFlags(cmd, false)
	output := outputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !s.anyChanged() {
			return usagef("specify at least one setting to update")
		}
		return a.withStream(cmd, args[0], func(_ context.Context, q adminClient, before admin.Stream) error {
			change := s.updateRequest(before.Spec)
			if err := a.warnBeforeUpdate(cmd.Context(), &before, &change); err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), adminTimeout)
			defer cancel()
			after, err := q.UpdateStream(ctx, before.Spec.Name, change)
			if err != nil {
				return err
			}
			a.printWarnings(after.Warnings)
			if output.value != "table" {
				return printAs(a.env.Stdout, output.value, after, nil)
			}
			return describeStream(a.env.Stdout, after)
		})
	}
	return cmd
}

// withStream passes the stream that arg names to the callback. It prefixes errors with the command and stream names.
func (a *app) withStream(cmd *cobra.Command, arg string, run func(context.Context, adminClient, admin.Stream) error) error {
	return a.withAdmin(cmd.Context(), func(ctx context.Context, q adminClient) error {
		name, err := q.parseStreamName(arg)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, adminTimeout)
		defer cancel()
		st, err := q.Stream(ctx, name)
		if err == nil {
			err = run(ctx, q, st)
		}
		if err != nil {
			return q.explainNotFound(cmd.Context(), name, fmt.Errorf("%s %s: %w", cmd.Name(), formatStream(name.Namespace, name.Stream), err))
		}
		return nil
	})
}

func (a *app) streamDelete() *cobra.Command {
	cmd := &cobra.Command{
		Use: "delete STREAM...", Aliases: []string{"rm"}, Short: "Delete streams and all their records",
		Long: `Delete streams and all their records. Subscribers receive their remaining records before the subscription ends. A
stream created later with the same name is a new stream and rejects the old offsets.`,
		Example: "  felix stream delete orders\n  felix stream delete shop/a shop/b --if-exists",
		Args:    checkArgs(cobra.MinimumNArgs(1)),
	}
	a.addConnectionFlags(cmd)
	a.completeStreams(cmd, 100)
	ifExists := cmd.Flags().Bool("if-exists", false, "ignore streams that do not exist")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return a.withAdmin(cmd.Context(), func(ctx context.Context, q adminClient) error {
			names := make([]admin.Name, 0, len(args))
			for _, arg := range args {
				name, err := q.parseStreamName(arg)
				if err != nil {
					return err
				}
				names = append(names, name)
			}
			if err := a.warnBeforeDeletion(ctx, q, names...); err != nil {
				return err
			}
			for _, name := range names {
				ctx, cancel := context.WithTimeout(ctx, adminTimeout)
				err := q.DeleteStream(ctx, name)
				cancel()
				shown := formatStream(name.Namespace, name.Stream)
				if *ifExists && errors.Is(err, &admin.Error{Code: admin.CodeNotFound}) {
					fmt.Fprintln(a.env.Stderr, missingAdminStream(name).message())
					continue
				}
				if err != nil {
					return q.explainNotFound(cmd.Context(), name, fmt.Errorf("delete %s: %w", shown, err))
				}
				if _, err := fmt.Fprintln(a.env.Stdout, "deleted "+shown); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return cmd
}

func (a *app) printWarnings(warnings []string) {
	for _, warning := range warnings {
		fmt.Fprintf(a.env.Stderr, "warning: %s\n", usertext.Escape(warning))
	}
}
