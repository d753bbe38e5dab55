package felix

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"felix.dev/felix/internal/copy/backup"
	"felix.dev/felix/internal/text/term"
)

func (a *app) backupRestoreCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore TARGET",
		Short: "Restore streams from a backup",
		Long: `Create streams from a backup, in a running broker or a cluster of any size. Existing streams are never overwritten.
The command requires permissions stream.manage and stream.publish.

Records keep their offsets and times. New records follow a large offset gap, and a subscriber that resumes inside the
gap receives too_old. A stream rejects clients until it is complete. Repeat the command to continue after an interruption.

The default backup is the newest one that contains the selected streams. With --until, the backups before and after that
time are combined, so that a later trim or deletion is undone. Warnings report the streams that may lack records.

The revocations of the selected and of newer backups are merged first. If that fails, no stream is restored.`,
		Example: `  felix backup restore ./backups
  felix backup restore s3://acme/felix --stream orders --as orders-copy --until 2026-03-01T12:00:00Z`,
	}
	a.addConnectionFlags(cmd)
	var o backup.RestoreOptions
	f := cmd.Flags()
	f.StringVar(&o.Backup, "backup", "", "id of the backup to restore")
	streams := f.StringArray("stream", nil, "stream to restore, as [[TENANT/]NAMESPACE/]NAME (repeatable; default all)")
	as := f.String("as", "", "new name for the stream selected by --stream")
	until := f.String("until", "", "restore the streams as they were at this RFC 3339 time")
	f.BoolVar(&o.SkipExisting, "skip-existing", false, "skip streams that exist instead of failing")
	f.BoolVar(&o.NoOwner, "no-owner", false, "do not restore references to owning FelixStreams")
	f.BoolVar(&o.NoRetention, "no-retention", false, "remove retention limits, so that old records do not expire")
	f.BoolVar(&o.NoRevocations, "no-revocations", false, "do not restore revocations, so that revoked tokens may be accepted")
	cmd.PreRunE = func(*cobra.Command, []string) (err error) {
		if *as != "" && len(*streams) != 1 {
			return usagef("--as requires exactly one --stream")
		}
		if f.Changed("until") {
			if o.Until, err = time.Parse(time.RFC3339, *until); err != nil || o.Until.IsZero() {
				return usagef("--until %q: expected an RFC 3339 time, such as 2026-03-01T12:00:00Z", *until)
			}
		}
		return nil
	}
	return withTarget(a, cmd, func(ctx context.Context, r *backup.Repository) (result backup.Restored, err error) {
		err = a.withAdminAnyTenant(func(q adminClient) (err error) {
			if o.Streams, err = q.qualifiedNames(*streams...); err != nil {
				return err
			}
			if *as != "" {
				if o.As, err = parseQualified(*as, o.Streams[0].Tenant); err != nil {
					return err
				}
			}
			result, err = r.Restore(ctx, q.Client, o)
			return err
		})
		if err != nil && ctx.Err() != nil {
			err = &interruptedError{"interrupted; unfinished streams reject clients until you repeat the command or delete them"}
		}
		return result, err
	}, func(r backup.Restored, format string) error {
		if o.Until.After(r.Created) {
			fmt.Fprintln(a.env.Stderr, a.style().Warn("the backup is older than --until: it was created at "+r.Created.Format(time.RFC3339)))
		}
		return a.printRestored(r, format)
	})
}

func (a *app) printRestored(r backup.Restored, format string) error {
	t := term.NewTable("STREAM", "DURABILITY", ">COPIED", ">RESUMES AT", "BACKUP")
	for _, s := range r.Streams {
		for _, warning := range s.Warnings {
			fmt.Fprintln(a.env.Stderr, a.style().Warn(s.Name+": "+warning))
		}
		if s.Expired > 0 {
			fmt.Fprintln(a.env.Stderr, a.style().Warn(fmt.Sprintf(
				"%s: the age limit will remove %s; to retain them, restore it again with --no-retention, using --as unless you can delete the stream",
				s.Name, term.Plural(int(s.Expired), "restored record"))))
		}
		if s.Skipped {
			t.Row(s.Name, "-", "-", "-", "skipped: the stream exists")
		} else {
			t.Row(s.Name, s.Durability, s.Records, s.ResumeOffset, s.Backup)
		}
	}
	return printAs(a.env.Stdout, format, r, func() *term.Table { return t })
}
