//go:build chaos

package process

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/cli/devcluster"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/chaoskit"
	"felix.dev/felix/internal/testkit/proc"
)

// process is a broker process that can be killed and restarted with its data.
type process struct {
	*devcluster.Broker

	t       *testing.T
	c       *chaoskit.Cluster
	felix   string
	idle    time.Duration // idle timeout of its clients
	started bool          // stays set if the broker crashes, so that the test fails instead of restarting it
}

func (p *process) NodeID() string     { return p.Name }
func (p *process) ClientAddr() string { return p.Addr }
func (p *process) AdminAddr() string  { return p.Admin }
func (p *process) Running() bool      { return p.started }

func (p *process) ExitStatus() (exited bool, err error) { return !p.Broker.Running(), p.ExitErr() }

func (p *process) Spawn() {
	p.t.Helper()
	if !p.started {
		testkit.Must(p.t, p.Start())
		p.started = true
	}
}

func (p *process) Kill() {
	p.Broker.Kill()
	p.started = false
}

// serve starts the broker and waits until it is ready.
func (p *process) serve() {
	p.t.Helper()
	p.Spawn()
	p.c.UntilReady(p)
}

// startAndKill starts the broker and kills it while it may still be opening its logs.
func (p *process) startAndKill(after time.Duration) {
	p.t.Helper()
	p.Spawn()
	select {
	case <-time.After(after):
	case <-p.Exited():
		p.t.Fatalf("the broker exited during start-up: %v", p.ExitErr())
	}
	p.Kill()
}

func (p *process) signal(s syscall.Signal) {
	p.t.Helper()
	testkit.Must(p.t, p.Signal(s))
}

// terminate requests a shutdown and fails unless it is clean.
func (p *process) terminate() {
	p.t.Helper()
	if exited, err := p.ExitStatus(); exited {
		p.t.Fatalf("broker %s exited before SIGTERM: %v", p.Name, err)
	}
	ctx, cancel := context.WithTimeout(p.t.Context(), chaoskit.WaitTimeout)
	defer cancel()
	testkit.Must(p.t, p.Terminate(ctx))
	p.started = false
}

// countLogged returns the number of occurrences of a text in the broker's log.
func (p *process) countLogged(what string) int {
	p.t.Helper()
	return strings.Count(string(testkit.ReadFile(p.t, p.LogFile())), what)
}

// inspect runs `felix inspect` on the data of a stopped broker.
func (p *process) inspect(wantClean bool) {
	p.t.Helper()
	out, err := proc.Runner{}.Try(p.t.Context(), p.felix, "inspect", p.DataDir())
	const repairable = 3 // exit status of felix inspect
	exit, ended := errors.AsType[*exec.ExitError](err)
	switch {
	case err == nil:
	case ended && exit.ExitCode() == repairable && !wantClean:
	default:
		p.t.Fatalf("felix inspect: %v\n%s", err, out)
	}
}

// shards returns the status of a stream's shards.
func (p *process) shards(name string) []admin.Shard {
	p.t.Helper()
	s, err := p.c.Admin(p).Stream(p.t.Context(), chaoskit.AdminName(name))
	if err != nil {
		p.t.Fatal(err)
	}
	return s.Shards
}

// dial returns a client that outlives broker restarts and is closed with the test.
func (p *process) dial(change ...func(*client.Config)) *client.Client {
	p.t.Helper()
	timeouts := func(cfg *client.Config) { cfg.IdleTimeout, cfg.KeepAlive = p.idle, 200*time.Millisecond }
	return p.c.Dial(p, slices.Insert(change, 0, timeouts)...)
}

// configure writes the configuration for p's next start.
func (p *process) configure(cfg broker.Config) {
	p.t.Helper()
	text, err := yaml.Marshal(cfg)
	if err != nil {
		p.t.Fatal(err)
	}
	if err := os.WriteFile(p.ConfigFile(), text, 0o600); err != nil {
		p.t.Fatal(err)
	}
}

// config reads p's configuration file.
func (p *process) config() broker.Config {
	p.t.Helper()
	cfg, err := broker.ReadConfig(p.ConfigFile())
	if err != nil {
		p.t.Fatal(err)
	}
	return cfg
}

// pause suspends the process while f runs.
func (p *process) pause(f func()) {
	p.t.Helper()
	p.signal(syscall.SIGSTOP)
	defer p.signal(syscall.SIGCONT)
	f()
}
