package postgres

import (
	"context"
	"flag"
	"fmt"
	"os"
	"testing"

	"go.uber.org/goleak"

	"felix.dev/felix/broker/pglog/pgserver"
)

// shared is the server in which each test creates its own databases.
var shared *pgserver.Server

func TestMain(m *testing.M) {
	flag.Parse()
	_, missing := pgserver.Find()
	if suite := os.Getenv("SUITE"); suite != "postgres" && (suite != "" || testing.Short() || missing != nil) {
		fmt.Println("skipped: these tests are long and require PostgreSQL; run make suite NAME=postgres")
		return
	}
	dir, err := os.MkdirTemp("", "felix-postgres")
	if err == nil {
		err = os.Chmod(dir, 0o755)
	}
	if err == nil {
		shared, err = pgserver.Start(context.Background(), dir, "fsync=off", "max_connections=60", "deadlock_timeout=200ms")
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) {
		if err := shared.Kill(); err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
		_ = os.RemoveAll(dir)
		os.Exit(code)
	}), goleak.IgnoreTopFunction("os/exec.(*Cmd).Wait"), goleak.IgnoreAnyFunction("felix.dev/felix/broker/pglog/pgserver.(*Server).Run.func2"),
		goleak.IgnoreAnyFunction("os/exec.(*Cmd).Wait"))
}
