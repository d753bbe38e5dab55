package felix

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/spf13/cobra"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/text/term"
	"felix.dev/felix/internal/text/usertext"
)

func (a *app) cacheWatch() *cobra.Command {
	cmd := &cobra.Command{
		Use: "watch CACHE [KEY]", Short: "Print a cache's changes",
		Long: `Print the changes of one key, a prefix or the whole cache as "put KEY VALUE" and "delete KEY". The watch resumes
after an interruption, and gives up after --resume-timeout. If it missed changes that are no longer retained, it
prints "reset SHARD" and then the shard's current values.`,
		Example: "  felix cache watch sessions\n  felix cache watch sessions --prefix user/ --snapshot -o json",
		Args:    checkArgs(cobra.RangeArgs(1, 2)),
	}
	var cfg client.WatchConfig
	f := cmd.Flags()
	f.StringVar(&cfg.Prefix, "prefix", "", "watch only keys with this prefix")
	f.BoolVar(&cfg.Snapshot, "snapshot", false, "print the current values first")
	addResumeTimeoutFlag(f, &cfg.ResumeTimeout)
	count := f.Uint64("count", 0, "exit after this many lines; 0 means no limit")
	format := formatFlags(cmd, "text", "json")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 2 {
			if cfg.Key = args[1]; cfg.Key == "" || cfg.Prefix != "" {
				return usagef("KEY must not be empty or combined with --prefix")
			}
		}
		name, err := parseName("cache", args[0])
		if err != nil {
			return err
		}
		ctx, stop := context.WithCancel(cmd.Context())
		defer stop()
		var printed uint64
		err = a.watchCache(ctx, name, cfg, func(e client.CacheEvent) error {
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
		if errors.Is(ctx.Err(), context.Canceled) {
			return nil
		}
		return err
	}
	return cmd
}

// watchCache connects and runs a watch. It reports interruptions on standard error.
func (a *app) watchCache(ctx context.Context, name client.Stream, cfg client.WatchConfig, handle func(client.CacheEvent) error) error {
	var stderr sync.Mutex // the shards' callbacks and the handler run concurrently
	notice := func(format string, args ...any) {
		stderr.Lock()
		defer stderr.Unlock()
		a.notice(format, args...)
	}
	retries := &retryNotices{print: notice}
	cfg.OnLost = func(shard uint32, err error) { notice("watch interrupted on shard %d: %s", shard, oneLine(err)) }
	cfg.OnResumeError = func(_ uint32, err error) { retries.failed(err) }
	cfg.OnResumed = func(shard uint32, r client.Resumed) {
		retries.reset()
		notice("resumed on shard %d after %s", shard, term.Duration(r.Down))
	}

	var c *client.Client
	var err error
	dial := func(ctx context.Context) (err error) {
		c, err = a.dial(ctx)
		return err
	}
	if a.resumesForever(cfg.ResumeTimeout) {
		err = a.awaitBroker(ctx, 0, retries, dial)
	} else {
		err = dial(ctx)
	}
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // the watch has ended, so a close error is harmless
	err = c.Cache(name.Namespace, name.Name).Watch(ctx, cfg, func(e client.CacheEvent) error {
		stderr.Lock()
		defer stderr.Unlock()
		return handle(e)
	})
	if err == io.EOF { //nolint:errorlint // a wrapped EOF is a lost connection
		return errors.New("the cache was deleted")
	}
	return cacheError{explainResumeTimeout(a.explainLateAuthError(err))}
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
