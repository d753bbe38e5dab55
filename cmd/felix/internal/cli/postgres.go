package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/pglog"
	"felix.dev/felix/cmd/felix/internal/demo"
	"felix.dev/felix/cmd/felix/internal/term"
)

func (a *app) postgresCommand() *cobra.Command {
	cmd := group("postgres", "Prepare a PostgreSQL database for streams",
		"Prepare a PostgreSQL database for streams that are kept in it: docs/guides/postgres.md.",
		"  felix postgres migrate --dsn-file ./dsn\n  felix postgres migrate --print")
	cmd.AddCommand(a.postgresMigrate())
	return cmd
}

func (a *app) postgresMigrate() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "migrate",
		Short: "Bring the schema felix of a database to this release's version",
		Long: `Bring the schema felix of a database to the version of this release: tables, functions and the roles felix_append,
felix_read and felix_owner. It is one transaction, under a lock: who migrates at the same time waits, and finds it done. A
schema that is newer is left alone.

Whoever it connects as owns what is made, so let it be a role of its own and not an application's. With --print nothing is
done: it prints the script, for who applies it himself.`,
		Example: `  felix postgres migrate --dsn-file ./dsn
  felix postgres migrate --print | psql "$URL"`,
		Args: args(cobra.NoArgs),
	}
	file := cmd.Flags().String("dsn-file", "", "file with the connection string")
	show := cmd.Flags().Bool("print", false, "print the script, and do nothing")
	from := cmd.Flags().Int("from", 0, "with --print: the version that the database has")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *show {
			text, err := pglog.Script(*from)
			if err != nil {
				return err
			}
			_, err = fmt.Fprint(a.env.Stdout, text)
			return err
		}
		if *file == "" {
			return usagef("--dsn-file is needed: a file with the connection string (or --print)")
		}
		dsn, err := pglog.ReadDSN(*file)
		if err != nil {
			return err
		}
		did, err := pglog.Migrate(cmd.Context(), dsn)
		if err != nil {
			return err
		}
		if did.From == did.To {
			_, err = fmt.Fprintf(a.env.Stdout, "the schema is of version %d already\n", did.To)
		} else {
			_, err = fmt.Fprintf(a.env.Stdout, "the schema was of version %d and is of version %d now\n", did.From, did.To)
		}
		return err
	}
	return cmd
}

func (a *app) demoPostgres() *cobra.Command {
	cfg := demo.PostgresConfig{}
	cmd := &cobra.Command{
		Use:   "postgres",
		Short: "Publish inside database transactions: one commits, one rolls back, the listener is cut",
		Long: `Start a PostgreSQL of its own in a temporary directory, or use the one that --dsn-file names, and a broker beside it. Three
readers follow a stream that is kept in the database. A transaction that inserts an order and appends an event commits, and
the readers get it; another one rolls back, and they get nothing; the connection that the broker listens on is cut, and the
next event comes by the poll. All of it is checked while it runs; if anything is not as promised the exit status is 1.`,
		Example: "  felix demo postgres\n  felix demo postgres --dsn-file ./dsn",
		Args:    args(cobra.NoArgs),
	}
	f := cmd.Flags()
	f.StringVar(&cfg.DSNFile, "dsn-file", "", "file with the connection string of a database to use, whose schema is migrated (default a PostgreSQL of its own)")
	f.DurationVar(&cfg.Poll, "poll", demo.PostgresPoll, "how often the stream is read without a hint")
	verbose := f.Bool("verbose", false, "log what the broker does")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if cfg.Poll <= 0 {
			return usagef("--poll has to be positive")
		}
		cfg.Out, cfg.Style, cfg.Log = a.env.Stdout, term.NewStyle(a.env.Stdout, a.env.Sources.Getenv), a.demoLog(*verbose)
		return demo.Postgres(cmd.Context(), cfg)
	}
	return cmd
}
