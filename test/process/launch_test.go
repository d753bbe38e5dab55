//go:build chaos

package process

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/internal/cli/devcluster"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/chaoskit"
)

// buildDir is the directory that felixBinary has created, if any. TestMain removes it.
var buildDir string

// felixBinary returns FELIX_BINARY, or builds felix once for all tests.
var felixBinary = sync.OnceValues(func() (string, error) {
	if path := os.Getenv("FELIX_BINARY"); path != "" {
		return path, nil
	}
	dir, err := os.MkdirTemp("", "felix-chaos-")
	if err != nil {
		return "", err
	}
	buildDir = dir
	path := filepath.Join(dir, "felix")
	cmd := exec.Command("go", "build", "-o", path, "felix.dev/felix/cmd/felix")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build felix: %w\n%s", err, out)
	}
	return path, nil
})

// steady prevents elections when the host is briefly overloaded.
func steady(c *broker.Config) { c.Cluster.Heartbeat = broker.Duration(2 * time.Second) }

// prepare creates a cluster's files as `felix dev-cluster` does, and applies change to the configurations. It adds no
// members.
func prepare(t *testing.T, brokers int, change ...func(*broker.Config)) (c *chaoskit.Cluster, configs []broker.Config) {
	t.Helper()
	files, err := devcluster.Prepare(t.Context(), devcluster.Config{Dir: t.TempDir(), Brokers: brokers, FreePorts: true})
	testkit.Must(t, err)
	c = &chaoskit.Cluster{T: t, Dir: files.Dir, Token: files.Token, CAFile: files.CAFile}
	for _, b := range files.Brokers {
		cfg, err := broker.ReadConfig(b.ConfigFile())
		testkit.Must(t, err)
		for _, f := range slices.Concat([]func(*broker.Config){chaoskit.SmallLimits}, change) {
			f(&cfg)
		}
		configs = append(configs, cfg)
	}
	return c, configs
}

// newProcesses starts a cluster of broker processes and waits until they serve.
func newProcesses(t *testing.T, brokers int, change ...func(*broker.Config)) *chaoskit.Cluster {
	t.Helper()
	c, configs := prepare(t, brokers, change...)
	for _, cfg := range configs {
		c.Members = append(c.Members, newMember(c, cfg))
	}
	c.StartAll()
	c.UntilInSync() // a cluster starts with one broker
	return c
}

// newMember prepares a process for a configuration without starting it. The optional launcher runs felix.
func newMember(c *chaoskit.Cluster, cfg broker.Config, launcher ...string) *process {
	c.T.Helper()
	felix, err := felixBinary()
	if err != nil {
		c.T.Fatal(err)
	}
	p := &process{t: c.T, c: c, felix: felix, Broker: &devcluster.Broker{
		Name: cfg.NodeID, Dir: filepath.Dir(cfg.DataDir), Addr: cfg.Listen, Admin: cfg.Admin.Listen, Command: append(launcher, felix),
	}}
	p.configure(cfg)
	p.t.Cleanup(func() {
		p.Kill()
		if p.t.Failed() {
			p.t.Logf("end of the log of broker %s:\n%s", p.Name, p.LogTail(6<<10))
		}
	})
	return p
}

// newStandalone prepares a standalone broker without starting it.
func newStandalone(t *testing.T) *process {
	t.Helper()
	// The short queue gives every round lag notices.
	c, configs := prepare(t, 1, func(cfg *broker.Config) { cfg.Cluster, cfg.Streams.QueueEntries = nil, 16 })
	p := newMember(c, configs[0])
	p.idle = 800 * time.Millisecond // clients must notice one kill before the next
	c.Members = []chaoskit.Member{p}
	return p
}

// processOf returns a member as a process.
func processOf(m chaoskit.Member) *process {
	p, is := m.(*process)
	if !is {
		panic(m.NodeID() + " is not a process")
	}
	return p
}

// startRelayProcess starts a relay of the cluster, with the certificate and token keys of a broker's configuration.
func startRelayProcess(c *chaoskit.Cluster, cfg broker.Config) *process {
	c.T.Helper()
	dir, token := c.T.TempDir(), filepath.Join(c.Dir, "relay.token")
	testkit.Must(c.T, os.WriteFile(token, []byte(c.Token), 0o600))
	addr := testkit.FreeAddr(c.T)
	cfg.NodeID, cfg.DataDir, cfg.Cluster = "r1", filepath.Join(dir, "data"), nil
	cfg.Listen, cfg.Advertise, cfg.Admin.Listen = addr, addr, testkit.FreeAddr(c.T)
	cfg.Streams, cfg.Postgres = broker.StreamDefaults{}, broker.Postgres{}
	cfg.Relay = &broker.Relay{Upstream: broker.Upstream{Addrs: c.ClientConfig(c.Members...).Addrs, CAFile: c.CAFile, TokenFile: token}}
	p := newMember(c, cfg)
	p.serve()
	return p
}
