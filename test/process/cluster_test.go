//go:build chaos

package process

import (
	"context"
	"errors"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// member is a broker or relay: a process or a simulated node.
type member interface {
	node() string
	clientAddr() string
	adminAddr() string
	// startMember starts the broker in the background, unless it is running.
	startMember()
	// killMember ends the broker at once, if it is running.
	killMember()
	// running reports whether the broker was started and has not been stopped or killed.
	running() bool
	// exitStatus reports whether the broker has exited since its last start, and why.
	exitStatus() (exited bool, err error)
}

// cluster is a set of brokers, and the credentials of their clients.
type cluster struct {
	t         *testing.T
	sim       *simulation // nil if the brokers are processes
	dir       string      // of the processes
	members   []member
	token, ca string
	relay     member // if set, the clients of a liveStream connect to it
}

// steady prevents elections when the host is briefly overloaded.
func steady(c *broker.Config) { c.Cluster.Heartbeat = broker.Duration(2 * time.Second) }

// prepare creates a cluster's files as `felix dev-cluster` does, and applies change to the configurations. It adds no
// members.
func prepare(t *testing.T, brokers int, change ...func(*broker.Config)) (c *cluster, configs []broker.Config) {
	t.Helper()
	felix, err := felixBinary()
	if err != nil {
		t.Fatal(err)
	}
	c = &cluster{t: t, dir: t.TempDir()}
	c.ca = filepath.Join(c.dir, "tls", "ca.crt")
	cmd := exec.Command(felix, "dev-cluster", "--prepare", "--free-ports", "--data", c.dir, "--brokers", strconv.Itoa(brokers))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	testkit.ReserveClusterPorts(t, c.dir)
	var context struct{ Token string }
	text, err := os.ReadFile(filepath.Join(c.dir, "context.yaml"))
	if err == nil {
		err = yaml.Unmarshal(text, &context)
	}
	if err != nil {
		t.Fatal(err)
	}
	c.token = context.Token
	for i := range brokers {
		cfg, err := broker.ReadConfig(filepath.Join(c.dir, "n"+strconv.Itoa(i+1), "broker.yaml"))
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range slices.Concat([]func(*broker.Config){small}, change) {
			f(&cfg)
		}
		configs = append(configs, cfg)
	}
	return c, configs
}

// newProcesses starts a cluster of broker processes and waits until they serve.
func newProcesses(t *testing.T, brokers int, change ...func(*broker.Config)) *cluster {
	t.Helper()
	c, configs := prepare(t, brokers, change...)
	for _, cfg := range configs {
		c.members = append(c.members, c.newMember(cfg))
	}
	c.startAll()
	c.untilInSync() // a cluster starts with one broker
	return c
}

// newMember prepares a process for a configuration without starting it.
func (c *cluster) newMember(cfg broker.Config) *process {
	c.t.Helper()
	felix, err := felixBinary()
	if err != nil {
		c.t.Fatal(err)
	}
	p := &process{
		t: c.t, felix: felix, dir: filepath.Dir(cfg.DataDir), name: cfg.NodeID,
		addr: cfg.Listen, admin: cfg.Admin.Listen, token: c.token, ca: c.ca,
	}
	p.configure(cfg)
	p.attachToTest()
	return p
}

// configure writes the configuration for p's next start.
func (p *process) configure(cfg broker.Config) {
	p.t.Helper()
	text, err := yaml.Marshal(cfg)
	if err != nil {
		p.t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(p.dir, "broker.yaml"), text, 0o600); err != nil {
		p.t.Fatal(err)
	}
}

// config reads p's configuration file.
func (p *process) config() broker.Config {
	p.t.Helper()
	cfg, err := broker.ReadConfig(filepath.Join(p.dir, "broker.yaml"))
	if err != nil {
		p.t.Fatal(err)
	}
	return cfg
}

func (p *process) node() string       { return p.name }
func (p *process) clientAddr() string { return p.addr }
func (p *process) adminAddr() string  { return p.admin }
func (p *process) killMember()        { p.kill() }
func (p *process) running() bool      { return p.cmd != nil }

func (p *process) startMember() {
	if p.cmd == nil {
		p.run()
	}
}

// startAll starts the stopped members and waits until all serve.
func (c *cluster) startAll() {
	c.t.Helper()
	for _, m := range c.members {
		m.startMember()
	}
	for _, m := range c.members {
		c.untilReady(m)
	}
}

func (p *process) exitStatus() (exited bool, err error) {
	select {
	case <-p.exited:
		return true, p.err
	default:
		return false, nil
	}
}

func (c *cluster) http(m member) *admin.Client {
	hc := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	if c.sim != nil {
		hc = c.sim.HTTP()
	}
	hc.Timeout = waitTimeout
	return &admin.Client{BaseURL: "http://" + m.adminAddr(), Token: c.token, HTTP: hc}
}

// clientConfig returns the default settings of a client of the given brokers.
func (c *cluster) clientConfig(members ...member) client.Config {
	cfg := client.Config{Tenant: tenant, Token: c.token, CAFile: c.ca, Transport: client.Transport(testkit.Transport())}
	if c.sim != nil {
		cfg = c.sim.ClientConfig()
	}
	for _, m := range members {
		cfg.Addrs = append(cfg.Addrs, m.clientAddr())
	}
	return cfg
}

// anyHTTP returns an admin client for a running member.
func (c *cluster) anyHTTP() *admin.Client {
	c.t.Helper()
	for _, m := range c.members {
		if m.running() {
			return c.http(m)
		}
	}
	c.t.Fatal("nobody is running")
	return nil
}

func nameOf(stream string) admin.Name {
	return admin.Name{Tenant: tenant, Namespace: namespace, Stream: stream}
}

// create creates a stream and waits until it is writable and known to every broker.
func (c *cluster) create(name, durability string, change ...func(*admin.StreamSpec)) {
	c.t.Helper()
	spec := admin.StreamSpec{Name: nameOf(name), Durability: durability}
	for _, f := range change {
		f(&spec)
	}
	if _, _, err := c.anyHTTP().CreateStream(c.t.Context(), spec, ""); err != nil {
		c.t.Fatalf("create %s: %v", name, err)
	}
	if len(c.members) == 1 {
		return // a standalone broker reports no leader
	}
	c.leader(name, 0)
	for _, m := range c.members {
		c.until("broker "+m.node()+" knows who leads "+name, func() bool {
			node, err := c.ownerAt(m, name, 0)
			return err == nil && node != "" || !m.running()
		})
	}
}

// dial returns a client that tries first and then the other members, retrying until one is reachable. It is closed with
// the test.
func (c *cluster) dial(first member, change ...func(*client.Config)) *client.Client {
	c.t.Helper()
	cfg := c.clientConfig(append([]member{first}, c.others(first)...)...)
	cfg.PublishTimeout = waitTimeout
	for _, f := range change {
		f(&cfg)
	}
	var cl *client.Client
	var last any
	c.until("a client is connected", func() bool {
		var err error
		if cl, err = client.Dial(c.t.Context(), cfg); err != nil && !errors.Is(err, client.ErrRetryable) {
			c.t.Fatal(err)
		}
		last = err
		return err == nil
	}, &last)
	c.t.Cleanup(func() {
		if err := cl.Close(); err != nil && !strings.Contains(err.Error(), "closed") {
			c.t.Errorf("close client: %v", err)
		}
	})
	return cl
}

// attach subscribes, retrying until the shard has a leader.
func (c *cluster) attach(ctx context.Context, cl *client.Client, stream string, cfg client.SubscribeConfig) (*client.Subscription, error) {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	for {
		sub, err := cl.Subscribe(ctx, streamOf(stream), cfg)
		if !errors.Is(err, client.ErrRetryable) || ctx.Err() != nil {
			return sub, err
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// firstAddrOnly restricts a client to its first address.
func firstAddrOnly(cfg *client.Config) { cfg.Addrs = cfg.Addrs[:1] }

// others returns all members except the given ones.
func (c *cluster) others(except ...member) []member {
	return slices.DeleteFunc(slices.Clone(c.members), func(m member) bool { return slices.Contains(except, m) })
}

// process returns the process of member i.
func (c *cluster) process(i int) *process {
	c.t.Helper()
	p, is := c.members[i].(*process)
	if !is {
		c.t.Fatalf("broker %s is no process", c.members[i].node())
	}
	return p
}

func (c *cluster) index(m member) int { return slices.Index(c.members, m) }

// pause suspends the process while f runs.
func (p *process) pause(f func()) {
	p.t.Helper()
	p.signal(syscall.SIGSTOP)
	defer p.signal(syscall.SIGCONT)
	f()
}

// wipe deletes the data of a stopped process, as replacing its volume would.
func (p *process) wipe() {
	p.t.Helper()
	if err := os.RemoveAll(p.data()); err != nil {
		p.t.Fatal(err)
	}
}
