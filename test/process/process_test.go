//go:build chaos

package process

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/server"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

const (
	binaryVariable = "FELIX_BINARY"

	tenant    = "dev" // the tenant that prepare creates
	namespace = "default"
	// waitTimeout limits every wait. It is not a performance target.
	waitTimeout = 90 * time.Second
)

// buildDir is the directory that felixBinary has created, if any. TestMain removes it.
var buildDir string

// felixBinary returns FELIX_BINARY, or builds felix once for all tests.
var felixBinary = sync.OnceValues(func() (string, error) {
	if path := os.Getenv(binaryVariable); path != "" {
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

// process is a broker process that can be killed and restarted with its data.
type process struct {
	t           *testing.T
	felix       string
	dir         string // contains the data, configuration and certificates
	name        string // node id
	addr, admin string
	token, ca   string
	idle        time.Duration // idle timeout of its clients
	launcher    []string      // optional command that runs felix

	cmd    *exec.Cmd     // nil if not running
	exited chan struct{} // closed when cmd has exited
	err    error         // result of cmd, valid once exited is closed
	log    *os.File
}

// newProcess prepares a broker without starting it.
func newProcess(t *testing.T) *process {
	t.Helper()
	felix, err := felixBinary()
	if err != nil {
		t.Fatal(err)
	}
	p := &process{t: t, felix: felix, dir: t.TempDir(), name: "chaos", addr: testkit.FreeAddr(t), admin: testkit.FreeAddr(t)}
	p.idle = 800 * time.Millisecond // clients must notice one kill before the next
	made, err := server.EnsureSelfSigned(p.dir, nil, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	p.ca = made.CertFile
	key, err := auth.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	set, err := auth.NewKeySet(key.Public())
	if err != nil {
		t.Fatal(err)
	}
	jwks := filepath.Join(p.dir, "keys.jwks")
	if err := auth.WriteJWKS(vfs.OS, jwks, set); err != nil {
		t.Fatal(err)
	}
	all := ":stream:" + tenant + "/*"
	p.token, err = auth.Mint(key, auth.Claims{
		Subject: "chaos", Tenant: tenant, IssuedAt: time.Now(), Expires: time.Now().Add(24 * time.Hour),
		Permissions: []string{"stream.publish" + all, "stream.subscribe" + all, "stream.manage" + all},
	})
	if err != nil {
		t.Fatal(err)
	}
	cfg, err := yaml.Marshal(broker.Config{
		DataDir: p.data(), Listen: p.addr, NodeID: "chaos",
		TLS:   broker.TLS{CertFile: made.CertFile, KeyFile: made.KeyFile},
		Auth:  broker.Auth{Keys: map[string]string{tenant: jwks}},
		Admin: broker.Admin{Listen: p.admin},
		// Small limits, so that every round has segment rolls, log reads and lag notices.
		Streams: broker.StreamDefaults{SegmentBytes: 256 << 10, TailBytes: 256 << 10, QueueEntries: 16},
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(p.dir, "broker.yaml"), cfg, 0o600); err != nil {
		t.Fatal(err)
	}
	p.attachToTest()
	return p
}

// attachToTest opens the log file and registers the process's cleanup.
func (p *process) attachToTest() {
	p.t.Helper()
	var err error
	if p.log, err = os.Create(filepath.Join(p.dir, "broker.log")); err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() {
		p.kill()
		_ = p.log.Close()
		if p.t.Failed() {
			p.showLog()
		}
	})
}

func (p *process) data() string { return filepath.Join(p.dir, "data") }

// showLog prints the end of the broker's log.
func (p *process) showLog() {
	b, err := os.ReadFile(p.log.Name())
	if err != nil {
		p.t.Log(err)
		return
	}
	const end = 6 << 10
	p.t.Logf("the last words of broker %s:\n%s", p.name, b[max(0, len(b)-end):])
}

// countLogged returns the number of occurrences of a text in the broker's log.
func (p *process) countLogged(what string) int {
	p.t.Helper()
	b, err := os.ReadFile(p.log.Name())
	if err != nil {
		p.t.Fatal(err)
	}
	return strings.Count(string(b), what)
}

// start runs the broker and waits until it serves.
func (p *process) start() {
	p.t.Helper()
	p.run()
	p.until("the broker serves", func() bool {
		select {
		case <-p.exited:
			p.t.Fatalf("the broker ended instead of serving: %v", p.err)
		default:
		}
		ctx, cancel := context.WithTimeout(p.t.Context(), time.Second)
		defer cancel()
		r, err := p.http().Readiness(ctx)
		return err == nil && r.Ready
	})
}

// startAndKill starts the broker and kills it while it may still be opening its logs.
func (p *process) startAndKill(after time.Duration) {
	p.t.Helper()
	p.run()
	select {
	case <-time.After(after):
	case <-p.exited:
		p.t.Fatalf("the broker ended by itself: %v", p.err)
	}
	p.kill()
}

// run starts the process.
func (p *process) run() {
	p.t.Helper()
	args := append(slices.Clone(p.launcher), p.felix, "serve", "--config", filepath.Join(p.dir, "broker.yaml"), "--log-format", "text")
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdout, cmd.Stderr = p.log, p.log
	if err := cmd.Start(); err != nil {
		p.t.Fatal(err)
	}
	p.cmd, p.exited = cmd, make(chan struct{})
	go func() {
		p.err = cmd.Wait()
		close(p.exited)
	}()
}

// until polls for a condition and logs the diagnostics on timeout.
func (p *process) until(what string, ok func() bool, diagnostics ...func() string) {
	p.t.Helper()
	testkit.Eventually(p.t, what, ok, diagnostics...)
}

// kill sends SIGKILL. The broker may already have exited.
func (p *process) kill() {
	if p.cmd == nil {
		return
	}
	_ = p.cmd.Process.Kill() // it may have exited
	<-p.exited
	p.cmd = nil
}

func (p *process) signal(s syscall.Signal) {
	p.t.Helper()
	if err := p.cmd.Process.Signal(s); err != nil {
		p.t.Fatal(err)
	}
}

// terminate requests a shutdown and fails unless it is clean.
func (p *process) terminate() {
	p.t.Helper()
	p.signal(syscall.SIGTERM)
	select {
	case <-p.exited:
	case <-time.After(waitTimeout):
		p.t.Fatalf("the broker has not ended %s after SIGTERM", waitTimeout)
	}
	p.cmd = nil
	if p.err != nil {
		p.t.Fatalf("shutdown: %v", p.err)
	}
}

// inspect runs `felix inspect` on the data of a stopped broker.
func (p *process) inspect(wantClean bool) {
	p.t.Helper()
	out, err := exec.Command(p.felix, "inspect", p.data()).CombinedOutput()
	const repairable = 3 // exit status of felix inspect
	exit, ended := errors.AsType[*exec.ExitError](err)
	switch {
	case err == nil:
	case ended && exit.ExitCode() == repairable && !wantClean:
	default:
		p.t.Fatalf("felix inspect: %v\n%s", err, out)
	}
}

func (p *process) http() *admin.Client {
	return &admin.Client{BaseURL: "http://" + p.admin, Token: p.token, HTTP: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: waitTimeout}}
}

func (p *process) create(name string, change func(*admin.StreamSpec)) {
	p.t.Helper()
	spec := admin.StreamSpec{Name: admin.Name{Tenant: tenant, Namespace: namespace, Stream: name}}
	change(&spec)
	if _, _, err := p.http().CreateStream(p.t.Context(), spec, ""); err != nil {
		p.t.Fatal(err)
	}
}

// shards returns the status of a stream's shards.
func (p *process) shards(name string) []admin.Shard {
	p.t.Helper()
	s, err := p.http().Stream(p.t.Context(), admin.Name{Tenant: tenant, Namespace: namespace, Stream: name})
	if err != nil {
		p.t.Fatal(err)
	}
	return s.Shards
}

func isConnectError(err error) bool {
	_, ok := errors.AsType[*client.ConnectError](err)
	return ok
}

// dial returns a client that outlives broker restarts and is closed with the test.
func (p *process) dial(change ...func(*client.Config)) *client.Client {
	p.t.Helper()
	cfg := client.Config{
		Addrs: []string{p.addr}, Tenant: tenant, Token: p.token, CAFile: p.ca, Transport: client.Transport(testkit.Transport()),
		IdleTimeout: p.idle, KeepAlive: 200 * time.Millisecond, PublishTimeout: waitTimeout,
	}
	for _, f := range change {
		f(&cfg)
	}
	ctx, cancel := context.WithTimeout(p.t.Context(), waitTimeout)
	defer cancel()
	c, err := client.Dial(ctx, cfg)
	for isConnectError(err) && ctx.Err() == nil { // the test process itself may have stalled for the idle timeout
		c, err = client.Dial(ctx, cfg)
	}
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() {
		if err := c.Close(); err != nil && !strings.Contains(err.Error(), "closed") {
			p.t.Errorf("close client: %v", err)
		}
	})
	return c
}
