package cli

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/usertext"
)

func (a *app) cacheWatch() *cobra.Command {
	cmd := &cobra.Command{
		Use: "watch CACHE [KEY]", Short: "Print a cache's changes",
		Long: `Print the changes of one key, a prefix or the whole cache as "put KEY VALUE" and "delete KEY". The watch resumes
after an interruption. If it missed changes that are no longer retained, it prints "reset SHARD" and then the
shard's current values.`,
		Example: "  felix cache watch sessions\n  felix cache watch sessions --prefix user/ --snapshot -o json",
		Args:    checkArgs(cobra.RangeArgs(1, 2)),
	}
	var cfg client.WatchConfig
	f := cmd.Flags()
	f.StringVar(&cfg.Prefix, "prefix", "", "watch only keys with this prefix")
	f.BoolVar(&cfg.Snapshot, "snapshot", false, "print the current values first")
	count := f.Uint64("count", 0, "exit after this many lines; 0 means no limit")
	format := formatFlags(cmd, "text", "json")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 2 {
			if cfg.Key = args[1]; cfg.Key == "" || cfg.Prefix != "" {
				return usagef("KEY must not be empty or combined with --prefix")
			}
		}
		return a.withCache(cmd, args[0], func(ctx context.Context, c *client.Cache) error {
			ctx, stop := context.WithCancel(ctx)
			defer stop()
			var printed uint64
			err := c.Watch(ctx, cfg, func(e client.CacheEvent) error {
				if e.Kind == client.CacheReady {
					fmt.Fprintln(a.env.Stderr, "watching "+args[0])
					return nil
				}
				if err := a.printCacheEvent(format(), e); err != nil {
					return err
				}
				if printed++; printed == *count {
					stop()
				}
				return ctx.Err()
			})
			switch {
			case errors.Is(ctx.Err(), context.Canceled):
				return nil
			case err == io.EOF: //nolint:errorlint // a wrapped EOF is a lost connection
				return errors.New("the cache was deleted")
			}
			return a.explainLateAuthError(err)
		})
	}
	return cmd
}

func (a *app) printCacheEvent(format string, e client.CacheEvent) (err error) {
	switch {
	case format == "json":
		line := struct {
			*jsonEntry

			Op    client.CacheEventKind `json:"op"`
			Shard uint32                `json:"shard"`
		}{Op: e.Kind, Shard: e.Shard}
		if e.Kind != client.CacheReset {
			line.jsonEntry = newJSONEntry(e.CacheEntry)
		}
		err = a.printJSONLine(line)
	case e.Kind == client.CacheReset:
		_, err = fmt.Fprintln(a.env.Stdout, e.Kind, e.Shard)
	case e.Kind == client.CacheDelete:
		_, err = fmt.Fprintln(a.env.Stdout, e.Kind, usertext.Escape(e.Key))
	default:
		_, err = fmt.Fprintln(a.env.Stdout, e.Kind, usertext.Escape(e.Key), usertext.Escape(string(e.Value)))
	}
	return err
}
