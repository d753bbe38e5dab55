package felix

import (
	"fmt"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/pglog"
	"felix.dev/felix/internal/cli/demo"
	"felix.dev/felix/internal/text/term"
	"felix.dev/felix/internal/text/usertext"
)

func (a *app) postgresCommand() *cobra.Command {
	cmd := newParentCommand("postgres", "Prepare a PostgreSQL database for streams",
		"Prepare a PostgreSQL database to store streams. See docs/guides/postgres.md.",
		"  felix postgres migrate --dsn-file ./dsn\n  felix postgres migrate --print")
	cmd.AddCommand(a.postgresMigrate())
	return cmd
}

func (a *app) postgresMigrate() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "migrate",
		Short: "Install or upgrade the felix schema",
		Long: `Install or upgrade the felix schema: its tables, its functions and the roles felix_append_DATABASE,
felix_read_DATABASE and felix_owner_DATABASE. Without --isolate, the server-wide roles felix_append, felix_read and
felix_owner can use the database too.

The migration runs in one transaction under a lock, so concurrent runs are safe. A newer schema is left unchanged.
If a dump or a long transaction is using a table that the upgrade must lock, the migration retries for up to
--lock-wait. Each attempt delays appends by at most 250 ms, except that cancelling an autovacuum delays them once by
up to deadlock_timeout plus 500 ms.

The connecting role owns the objects that are created, so use a dedicated role instead of an application's role. To
review the SQL or apply it yourself, use --print.`,
		Example: `  felix postgres migrate --isolate --dsn-file ./dsn
  felix postgres migrate --print | psql -v ON_ERROR_STOP=1 "$URL"`,
		Args: checkArgs(cobra.NoArgs),
	}
	file := cmd.Flags().String("dsn-file", "", "file with the connection string")
	show := cmd.Flags().Bool("print", false, "print the SQL script instead of running it")
	from := cmd.Flags().Int("from", 0, "current schema version of the database, for --print")
	options := pglog.MigrateOptions{Notice: func(message string) { _, _ = fmt.Fprintln(a.env.Stderr, usertext.Escape(message)) }}
	cmd.Flags().BoolVar(&options.Isolate, "isolate", false, "revoke the privileges of the server-wide Felix roles in this database")
	cmd.Flags().DurationVar(&options.LockWait, "lock-wait", pglog.DefaultLockWait, "how long to retry if a table is in use")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if options.LockWait <= 0 {
			return usagef("--lock-wait must be positive")
		}
		if *show {
			text, err := options.Script(*from)
			if err != nil {
				return err
			}
			_, err = fmt.Fprint(a.env.Stdout, text)
			return err
		}
		if *file == "" {
			return usagef("either --dsn-file or --print is required")
		}
		result, err := options.MigrateFile(cmd.Context(), *file)
		if err != nil {
			return err
		}
		if result.From == result.To {
			_, err = fmt.Fprintf(a.env.Stdout, "the schema is already at version %d\n", result.To)
		} else {
			_, err = fmt.Fprintf(a.env.Stdout, "migrated the schema from version %d to %d\n", result.From, result.To)
		}
		return err
	}
	return cmd
}

func (a *app) demoPostgres() *cobra.Command {
	cfg := demo.PostgresConfig{}
	cmd := &cobra.Command{
		Use:   "postgres",
		Short: "Publish from PostgreSQL transactions",
		Long: `Start a broker and a temporary PostgreSQL server, or use the database in --dsn-file. Three subscribers read a
Postgres stream. They receive the record from a committed transaction and nothing from a rolled-back transaction. The demo
then terminates the broker's LISTEN connection to show that polling delivers the next record. The exit status is 1 if
a check fails.`,
		Example: "  felix demo postgres\n  felix demo postgres --dsn-file ./dsn",
		Args:    checkArgs(cobra.NoArgs),
	}
	f := cmd.Flags()
	f.StringVar(&cfg.DSNFile, "dsn-file", "", "file with the connection string of a database to migrate and use (default a temporary server)")
	f.DurationVar(&cfg.Poll, "poll", demo.PostgresPoll, "interval at which the broker polls the database")
	verbose := f.Bool("verbose", false, "print the broker's log")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if cfg.Poll <= 0 {
			return usagef("--poll must be positive")
		}
		cfg.Out, cfg.Style, cfg.Log = a.env.Stdout, term.NewStyle(a.env.Stdout, a.env.Sources.Getenv), a.demoLog(*verbose)
		return demo.Postgres(cmd.Context(), cfg)
	}
	return cmd
}
