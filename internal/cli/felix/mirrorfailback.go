package felix

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/copy/mirror"
)

func (a *app) mirrorFailbackCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "failback STREAM...",
		Short: "Move the records that a failover left behind to production",
		Long: `Run it against the former source after a forced promotion. For each stream, it saves the output of 'felix mirror export'
in a file, publishes that to the --source cluster as 'felix pub --from-json' does, and then runs 'felix mirror resync'.
A compacted stream retains every value that production has written since the failover. The file has the skipped records.

The context file in --source needs addr, and a token with stream.publish and stream.subscribe. The directory also stores
the progress, so repeat an interrupted command with the same --save. It sends the records that were in flight
with message IDs of its own, so that production stores them once.

The records are published without their original message IDs. A record that its publisher has already sent again to
production is therefore stored twice.`,
		Example: "  felix mirror failback orders prices --save ./failback --source west.yaml",
		Args:    checkArgs(cobra.MinimumNArgs(1)),
	}
	dir := cmd.Flags().String("save", "", "directory for the exported records (required)")
	overwrite := cmd.Flags().String("overwrite", overwriteNone, "the skipped records to publish anyway: none, absent (keys that production may have deleted) or all")
	yes := cmd.Flags().BoolP("yes", "y", false, "do not ask for confirmation")
	return a.withMirror(cmd, func(ctx context.Context, m *mirrorSession) error {
		if *dir == "" {
			return usagef("--save is required")
		}
		if err := checkOverwrite(*overwrite); err != nil {
			return err
		}
		if err := m.loadSource(); err != nil {
			return err
		}
		cfg, err := m.source.Client(nil)
		if err != nil {
			return fmt.Errorf("--source: publishing to that cluster needs addr, tenant and token in %s", m.sourceFile)
		}
		return a.runProcedure(ctx, m, *yes, func(r mirror.Runbook, ctx context.Context) error {
			return r.FailBack(ctx, func(ctx context.Context, extra *mirror.Extra) error {
				file, err := a.saveExtra(ctx, *dir, extra)
				if err != nil {
					return fmt.Errorf("save the records: %w", err)
				}
				return a.publishExtra(ctx, cfg, file, extra, *overwrite)
			})
		})
	})
}

// saveExtra writes an export durably, because the resync deletes the only other copy of the skipped records. Each call
// creates a new file, so it replaces no earlier export.
func (a *app) saveExtra(ctx context.Context, dir string, extra *mirror.Extra) (path string, _ error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	name := extra.Stream.Spec.Name
	f, err := os.CreateTemp(dir, fmt.Sprintf("%.100s-*.jsonl", url.PathEscape(name.Stream)))
	if err != nil {
		return "", err
	}
	if err := errors.Join(a.printExtra(ctx, f, extra), f.Sync(), f.Close()); err != nil {
		return "", errors.Join(err, os.Remove(f.Name()))
	}
	a.notice("saved the records of %s in %s", name, f.Name())
	return f.Name(), errors.Join(vfs.OS.SyncDir(dir), vfs.OS.SyncDir(filepath.Dir(filepath.Clean(dir))))
}

func (a *app) publishExtra(ctx context.Context, cfg client.Config, file string, extra *mirror.Extra, overwrite string) error {
	progress, err := loadFailbackProgress(filepath.Dir(file), extra.Stream.Incarnation)
	if err != nil {
		return err
	}
	name := extra.Stream.Spec.Name
	cfg.Tenant = name.Tenant
	c, err := client.Dial(ctx, cfg)
	if err != nil {
		return fmt.Errorf("connect to the source: %w", err)
	}
	defer func() { _ = c.Close() }() // the publisher is closed first and reports its own errors
	err = a.pubThrough(ctx, c, client.Stream{Namespace: name.Namespace, Name: name.Stream}, &pubOptions{
		input:     input{files: []string{file}, json: true, warnOfNull: a.notice},
		publisher: client.PublisherConfig{Idempotent: true},
		overwrite: overwrite,
		progress:  progress,
	})
	return errors.Join(err, progress.save())
}
