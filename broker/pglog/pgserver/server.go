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

	"felix.dev/felix/internal/transport/freeport"
)

// Server is a PostgreSQL server that can be stopped and restarted.
type Server struct {
	bin, dir, password string
	port               int
	account            *account
	settings           []string
	cmd                *exec.Cmd
	exited             chan struct{}
}

// Start initializes a database in dir, which must exist and be empty, and starts the server. Each setting is a
// postgresql.conf parameter in the form name=value.
func Start(ctx context.Context, dir string, settings ...string) (*Server, error) {
	bin, err := Find()
	if err != nil {
		return nil, err
	}
	s := &Server{bin: bin, dir: dir, password: rand.Text(), settings: settings}
	if s.account, err = findAccount(); err != nil {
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

func (s *Server) init(ctx context.Context) error {
	if err := s.account.chown(s.dir); err != nil {
		return err
	}
	file := filepath.Join(s.dir, "password")
	if err := os.WriteFile(file, []byte(s.password), 0o600); err != nil {
		return fmt.Errorf("pgserver: %w", err)
	}
	if err := s.account.chown(file); err != nil {
		return err
	}
	return s.command(ctx, "initdb", "-D", s.data(), "-U", "postgres", "-A", "scram-sha-256", "--pwfile", file, "-E", "UTF8", "--locale=C", "--no-sync")
}

func (s *Server) command(ctx context.Context, name string, args ...string) error {
	c := exec.CommandContext(ctx, filepath.Join(s.bin, name), args...) //nolint:gosec // a program of PostgreSQL, found by Find
	c.Dir = s.dir
	s.account.apply(c)
	if out, err := c.CombinedOutput(); err != nil {
		return fmt.Errorf("pgserver: %s: %w: %s", name, err, strings.TrimSpace(string(out)))
	}
	return nil
}

func (s *Server) data() string { return filepath.Join(s.dir, "data") }

// Run starts the server, also after Stop or Kill, and waits up to a minute until it accepts connections.
func (s *Server) Run(ctx context.Context) error {
	out, err := os.OpenFile(filepath.Join(s.dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("pgserver: %w", err)
	}
	defer func() { _ = out.Close() }() // the child process has its own descriptor
	args := []string{"-D", s.data(), "-p", fmt.Sprint(s.port), "-c", "listen_addresses=127.0.0.1", "-c", "unix_socket_directories=", "-c", "max_prepared_transactions=2"}
	for _, set := range s.settings {
		args = append(args, "-c", set)
	}
	c := exec.Command(filepath.Join(s.bin, "postgres"), args...) //nolint:gosec,noctx // the server runs until Stop
	c.Dir, c.Stdout, c.Stderr = s.dir, out, out
	s.account.apply(c)
	if err := c.Start(); err != nil {
		return fmt.Errorf("pgserver: %w", err)
	}
	exited := make(chan struct{})
	s.cmd, s.exited = c, exited
	go func() {
		_ = c.Wait() // the server's log records why it exited
		close(exited)
	}()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		conn, err := pgx.Connect(ctx, s.DSN())
		if err == nil {
			return conn.Close(ctx)
		}
		select {
		case <-exited:
			return errors.New("pgserver: postgres exited: " + s.Log())
		case <-ctx.Done():
			return errors.Join(fmt.Errorf("pgserver: postgres is not accepting connections: %w", err), s.Kill())
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// Log returns the last 4 KiB of the server's log.
func (s *Server) Log() string {
	b, err := os.ReadFile(filepath.Join(s.dir, "log"))
	if err != nil {
		return err.Error()
	}
	return string(b[max(0, len(b)-4096):])
}

// DSN returns the superuser's connection string.
func (s *Server) DSN() string { return s.DSNFor("postgres", s.password, "postgres") }

// DSNOf returns the superuser's connection string for the given database.
func (s *Server) DSNOf(database string) string { return s.DSNFor("postgres", s.password, database) }

// DSNFor returns a connection string for the given user and database.
func (s *Server) DSNFor(user, password, database string) string {
	return fmt.Sprintf("postgres://%s:%s@127.0.0.1:%d/%s?sslmode=disable", user, password, s.port, database)
}

// Dir returns the directory that contains the server's files.
func (s *Server) Dir() string { return s.dir }

// PID returns the process ID of the postmaster.
func (s *Server) PID() int { return s.cmd.Process.Pid }

// Clone starts a streaming read-only replica of s in dir.
func (s *Server) Clone(ctx context.Context, dir string) (*Server, error) {
	c := &Server{bin: s.bin, dir: dir, password: s.password, account: s.account, settings: s.settings}
	if err := c.account.chown(dir); err != nil {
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

// Stop performs a fast shutdown, and kills the server after 20 s. Committed data is available after the next Run.
func (s *Server) Stop() error { return s.shutdown(syscall.SIGINT) }

// Kill performs an immediate shutdown, which simulates a crash.
func (s *Server) Kill() error { return s.shutdown(syscall.SIGQUIT) }

func (s *Server) shutdown(signal syscall.Signal) error {
	if s.cmd == nil {
		return nil
	}
	select {
	case <-s.exited:
		return nil
	default:
	}
	if err := s.cmd.Process.Signal(signal); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("pgserver: %w", err)
	}
	select {
	case <-s.exited:
		return nil
	case <-time.After(20 * time.Second):
	}
	err := syscall.Kill(-s.cmd.Process.Pid, syscall.SIGKILL)
	<-s.exited
	return err
}

// freePort reserves a loopback port, so that the server can reuse the port after a restart.
func freePort() (int, error) {
	addr, err := freeport.Reserve()
	if err != nil {
		return 0, fmt.Errorf("pgserver: %w", err)
	}
	return int(addr.Port()), nil
}
