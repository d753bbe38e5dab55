package faults_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/cli/devcluster"
	"felix.dev/felix/internal/testkit"
)

// brokerEnv makes the test binary run as a broker, with the variable's value as its configuration. This runs the code
// under test, including the race detector, in a process that can be killed.
const brokerEnv = "FELIX_FAULTS_BROKER"

// addresses is the output of a broker process once it serves.
type addresses struct{ QUIC, Admin string }

// runBroker replaces TestMain in a broker process. It serves until its standard input ends.
func runBroker(config string) int {
	var cfg broker.Config
	if err := json.Unmarshal([]byte(config), &cfg); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	cfg.Log = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	b, err := broker.Start(context.Background(), cfg)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	if err := json.NewEncoder(os.Stdout).Encode(addresses{b.Addr().String(), b.AdminAddr().String()}); err != nil {
		return 1
	}
	for in := bufio.NewScanner(os.Stdin); in.Scan(); { // each line requests a garbage collection
		runtime.GC() // sync.Pool keeps its contents for one more collection
		debug.FreeOSMemory()
		fmt.Println()
	}
	ctx, cancel := context.WithTimeout(context.Background(), testWait)
	defer cancel()
	if err := b.Shutdown(ctx); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// identity is the certificate and the token key that all broker processes share.
type identity struct {
	*devcluster.Cluster

	tls  broker.TLS
	keys map[string]string
}

var identities = sync.OnceValues(func() (*identity, error) {
	dir, err := os.MkdirTemp("", "felix-faults-")
	if err != nil {
		return nil, err
	}
	id := new(identity)
	id.Cluster, err = devcluster.Prepare(context.Background(), devcluster.Config{
		Dir: dir, Brokers: 1, FreePorts: true,
		Change: func(_ string, cfg *broker.Config) { id.tls, id.keys = cfg.TLS, cfg.Auth.Keys },
	})
	return id, err
})

func theIdentity(t *testing.T) *identity {
	t.Helper()
	id, err := identities()
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// newConfig returns the configuration of a broker process.
func newConfig(t *testing.T, change ...func(*broker.Config)) broker.Config {
	t.Helper()
	id := theIdentity(t)
	cfg := broker.Config{
		DataDir: t.TempDir(), Listen: "127.0.0.1:0", NodeID: "n1",
		TLS:   id.tls,
		Auth:  broker.Auth{Keys: id.keys},
		Admin: broker.Admin{Listen: "127.0.0.1:0"},
		// A busy disk is not a fault, so publishes wait for it.
		Limits: broker.Limits{PublishIngressWait: admin.Duration(testWait)},
	}
	for _, f := range change {
		f(&cfg)
	}
	return cfg
}

// withFixedAddrs reserves a broker's addresses, so that it can be restarted on them.
func withFixedAddrs(t testing.TB) func(*broker.Config) {
	addr, adminAddr := testkit.FreeAddr(t), testkit.FreeAddr(t)
	return func(c *broker.Config) { c.Listen, c.Admin.Listen = addr, adminAddr }
}

// process is a broker in a child process.
type process struct {
	endpoint

	id  *identity
	cfg broker.Config

	env []string
	cmd *exec.Cmd
	in  io.WriteCloser
	out *bufio.Reader
}

// startProcess starts a broker process; env is added to its environment.
func startProcess(t *testing.T, env []string, change ...func(*broker.Config)) *process {
	t.Helper()
	p := &process{endpoint: endpoint{t: t}, id: theIdentity(t), cfg: newConfig(t, change...), env: env}
	p.start()
	t.Cleanup(p.stop)
	return p
}

// start runs the broker on its previous addresses.
func (p *process) start() {
	p.t.Helper()
	self, err := os.Executable()
	if err != nil {
		p.t.Fatal(err)
	}
	config, err := json.Marshal(p.cfg)
	if err != nil {
		p.t.Fatal(err)
	}
	cmd := exec.Command(self)
	cmd.Env = append(append(os.Environ(), "GOGC=100", brokerEnv+"="+string(config)), p.env...) // memory is measured with the default GOGC
	cmd.Stderr = os.Stderr
	cmd.WaitDelay = testWait
	in, err := cmd.StdinPipe()
	if err != nil {
		p.t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		p.t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		p.t.Fatal(err)
	}
	p.cmd, p.in, p.out = cmd, in, bufio.NewReader(out)
	line, err := p.out.ReadBytes('\n')
	var a addresses
	if err == nil {
		err = json.Unmarshal(line, &a)
	}
	if err != nil {
		p.kill()
		p.t.Fatalf("the broker process did not come up: %v (%q)", err, line)
	}
	p.client = client.Config{
		Transport: client.Transport(testkit.Transport()), Addrs: []string{a.QUIC}, Tenant: tenant, Token: p.id.Token, CAFile: p.id.CAFile,
		// The host may be busy with other tests.
		DialTimeout: testWait / 4, RequestTimeout: testWait / 2, PublishTimeout: testWait, IdleTimeout: 30 * time.Second,
	}
	p.admin = &admin.Client{BaseURL: "http://" + a.Admin, Token: p.id.Token, HTTP: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}}
	p.cfg.Listen, p.cfg.Admin.Listen = a.QUIC, a.Admin
}

// heap returns the broker's heap size after a garbage collection.
func (p *process) heap() int64 {
	p.t.Helper()
	_, err := fmt.Fprintln(p.in)
	if err == nil {
		_, err = p.out.ReadBytes('\n')
	}
	if err != nil {
		p.t.Fatalf("the broker process does not answer: %v", err)
	}
	return int64(sum(p.metrics(), "go_memstats_heap_inuse_bytes"))
}

// kill sends SIGKILL.
func (p *process) kill() {
	p.t.Helper()
	if err := p.cmd.Process.Kill(); err != nil {
		p.t.Errorf("kill: %v", err)
	}
	_ = p.cmd.Wait() // reports the kill
	p.cmd = nil
}

// stop shuts the broker down if it is running.
func (p *process) stop() {
	p.t.Helper()
	if p.cmd == nil {
		return
	}
	_ = p.in.Close()
	late := time.AfterFunc(testWait, func() { _ = p.cmd.Process.Kill() })
	defer late.Stop()
	if err := p.cmd.Wait(); err != nil {
		p.t.Errorf("broker process: %v", err)
	}
	p.cmd = nil
}

// defaultIdleTimeout makes a client detect a killed broker within seconds. Its other timeouts still allow for a busy host.
func defaultIdleTimeout(c *client.Config) { c.IdleTimeout = 0 }
