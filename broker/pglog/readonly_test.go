package pglog

import (
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/pgxpool"

	"felix.dev/felix/internal/testkit"
)

// serveRole acts as a PostgreSQL server whose only query is pg_is_in_recovery(), until conn closes.
func serveRole(conn net.Conn, inRecovery string) {
	defer conn.Close()
	b := pgproto3.NewBackend(conn, conn)
	ready := &pgproto3.ReadyForQuery{TxStatus: 'I'}
	for m, err := b.ReceiveStartupMessage(); err == nil; m, err = b.Receive() {
		var responses []pgproto3.BackendMessage
		switch m.(type) {
		case *pgproto3.StartupMessage:
			responses = append(responses, &pgproto3.AuthenticationOk{},
				&pgproto3.ParameterStatus{Name: "standard_conforming_strings", Value: "on"},
				&pgproto3.ParameterStatus{Name: "client_encoding", Value: "UTF8"}, ready)
		case *pgproto3.Query:
			responses = append(responses, &pgproto3.CommandComplete{}, ready)
		case *pgproto3.Sync:
			responses = append(responses, &pgproto3.ParseComplete{}, &pgproto3.BindComplete{},
				&pgproto3.RowDescription{Fields: []pgproto3.FieldDescription{{DataTypeOID: pgtype.BoolOID}}},
				&pgproto3.DataRow{Values: [][]byte{[]byte(inRecovery)}}, &pgproto3.CommandComplete{}, ready)
		}
		for _, r := range responses {
			b.Send(r)
		}
		if b.Flush() != nil {
			return
		}
	}
}

// A read on a remaining standby connection would miss the records that the primary has acknowledged, or report a
// rollback.
func TestConnectionToPrimaryReplacesThoseToStandby(t *testing.T) {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	var inRecovery atomic.Pointer[string]
	inRecovery.Store(new("t"))
	var servers sync.WaitGroup
	defer servers.Wait()
	defer l.Close()
	servers.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			role := *inRecovery.Load()
			servers.Go(func() { serveRole(conn, role) })
		}
	})
	cfg := Config{}.WithDefaults()
	p, err := cfg.newPool(dsnSource{dsn: "postgres://felix@" + l.Addr().String() + "/felix?sslmode=disable"}, slog.New(slog.DiscardHandler), func() {})
	testkit.Must(t, err)
	defer p.Close()

	// standbysAmong holds n connections at once, and returns how many of them reach the standby.
	standbysAmong := func(n int) (standbys int) {
		var held []*pgxpool.Conn
		defer func() {
			for _, c := range held {
				c.Release()
			}
		}()
		for range n {
			c, err := p.Acquire(t.Context())
			testkit.Must(t, err)
			held = append(held, c)
			standby, err := isStandby(t.Context(), c.Conn())
			testkit.Must(t, err)
			if standby {
				standbys++
			}
		}
		return standbys
	}
	if n := standbysAmong(2); n != 2 {
		t.Fatalf("before the failover, %d of 2 connections reach the standby", n)
	}
	inRecovery.Store(new("f"))
	if n := standbysAmong(3); n != 2 {
		t.Fatalf("%d connections reach the standby, want the 2 that were open", n)
	}
	if n := standbysAmong(3); n != 0 {
		t.Errorf("%d connections still reach the standby after one has reached the primary", n)
	}
}
