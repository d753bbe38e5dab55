//go:build unix

package pgserver

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"felix.dev/felix/internal/freeport"
)

// Server is a PostgreSQL that runs, or could.
type Server struct {
	bin, dir, password string
	port               int
	as                 *as
	settings           []string
	cmd                *exec.Cmd
	gone               chan struct{}
}

// Start makes a database in dir, which exists and is empty, and runs it. settings are
// "name=value" of postgresql.conf.
func Start(ctx context.Context, dir string, settings ...string) (*Server, error) {
	bin, err := Find()
	if err != nil {
		return nil, err
	}
	s := &Server{bin: bin, dir: dir, password: rand.Text(), settings: settings}
	if s.as, err = whom(); err != nil {
		return nil, err
	}
	if err := s.init(ctx); err != nil {
		return nil, err
	}
	if s.port, err = freePort(); err != nil {
		return nil, err
	}
	return s, s.Run(ctx)
}

// init makes the database's files.
func (s *Server) init(ctx context.Context) error {
	if err := s.as.give(s.dir); err != nil {
		return err
	}
	file := filepath.Join(s.dir, "password")
	if err := os.WriteFile(file, []byte(s.password), 0o600); err != nil {
		return fmt.Errorf("pgserver: %w", err)
	}
	if err := s.as.give(file); err != nil {
		return err
	}
	return s.command(ctx, "initdb", "-D", s.data(), "-U", "postgres", "-A", "scram-sha-256", "--pwfile", file, "-E", "UTF8", "--locale=C", "--no-sync")
}

// command runs one of PostgreSQL's programs to its end.
func (s *Server) command(ctx context.Context, name string, args ...string) error {
	c := exec.CommandContext(ctx, filepath.Join(s.bin, name), args...) //nolint:gosec // a program of PostgreSQL, found by Find
	c.Dir = s.dir
	s.as.apply(c)
	if out, err := c.CombinedOutput(); err != nil {
		return fmt.Errorf("pgserver: %s: %w: %s", name, err, strings.TrimSpace(string(out)))
	}
	return nil
}

func (s *Server) data() string { return filepath.Join(s.dir, "data") }

// Run starts it, and returns when it takes connections.
func (s *Server) Run(ctx context.Context) error {
	out, err := os.OpenFile(filepath.Join(s.dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("pgserver: %w", err)
	}
	defer func() { _ = out.Close() }() // the program has its own
	args := []string{"-D", s.data(), "-p", fmt.Sprint(s.port), "-c", "listen_addresses=127.0.0.1", "-c", "unix_socket_directories=", "-c", "max_prepared_transactions=2"}
	for _, set := range s.settings {
		args = append(args, "-c", set)
	}
	c := exec.Command(filepath.Join(s.bin, "postgres"), args...) //nolint:gosec,noctx // it lives until Stop
	c.Dir, c.Stdout, c.Stderr = s.dir, out, out
	s.as.apply(c)
	if err := c.Start(); err != nil {
		return fmt.Errorf("pgserver: %w", err)
	}
	gone := make(chan struct{})
	s.cmd, s.gone = c, gone
	go func() {
		_ = c.Wait() // how it ended is in its log
		close(gone)
	}()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		conn, err := pgx.Connect(ctx, s.DSN())
		if err == nil {
			return conn.Close(ctx)
		}
		select {
		case <-gone:
			return errors.New("pgserver: postgres exited: " + s.Log())
		case <-ctx.Done():
			return errors.Join(fmt.Errorf("pgserver: postgres is not accepting connections: %w", err), s.Kill())
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// Log is the end of what it has logged.
func (s *Server) Log() string {
	b, err := os.ReadFile(filepath.Join(s.dir, "log"))
	if err != nil {
		return err.Error()
	}
	return string(b[max(0, len(b)-4096):])
}

// DSN is how its superuser connects.
func (s *Server) DSN() string { return s.DSNFor("postgres", s.password, "postgres") }

// DSNOf is how he connects to another database.
func (s *Server) DSNOf(database string) string { return s.DSNFor("postgres", s.password, database) }

// DSNFor is how somebody else does.
func (s *Server) DSNFor(user, password, database string) string {
	return fmt.Sprintf("postgres://%s:%s@127.0.0.1:%d/%s?sslmode=disable", user, password, s.port, database)
}

// Dir is where its files are.
func (s *Server) Dir() string { return s.dir }

// PID is that of the process that all others come from.
func (s *Server) PID() int { return s.cmd.Process.Pid }

// Clone is a second server over a copy of the first, which follows it as a read-only replica.
func (s *Server) Clone(ctx context.Context, dir string) (*Server, error) {
	c := &Server{bin: s.bin, dir: dir, password: s.password, as: s.as, settings: s.settings}
	if err := c.as.give(dir); err != nil {
		return nil, err
	}
	if err := c.command(ctx, "pg_basebackup", "-d", s.DSN(), "-D", c.data(), "-R", "-X", "stream", "-c", "fast", "--no-sync"); err != nil {
		return nil, err
	}
	var err error
	if c.port, err = freePort(); err != nil {
		return nil, err
	}
	return c, c.Run(ctx)
}

// Stop ends it: connections are cut, what was committed is there at the next Run.
func (s *Server) Stop() error { return s.end(syscall.SIGINT) }

// Kill ends it as a crash does.
func (s *Server) Kill() error { return s.end(syscall.SIGQUIT) }

func (s *Server) end(how syscall.Signal) error {
	if s.cmd == nil {
		return nil
	}
	select {
	case <-s.gone:
		return nil
	default:
	}
	if err := s.cmd.Process.Signal(how); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("pgserver: %w", err)
	}
	select {
	case <-s.gone:
		return nil
	case <-time.After(20 * time.Second):
	}
	err := syscall.Kill(-s.cmd.Process.Pid, syscall.SIGKILL)
	<-s.gone
	return err
}

// freePort reserves a loopback port, which stays available while the server is stopped.
func freePort() (int, error) {
	addr, err := freeport.Reserve()
	if err != nil {
		return 0, fmt.Errorf("pgserver: %w", err)
	}
	return int(addr.Port()), nil
}
