//go:build chaos

package chaoskit

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
	"felix.dev/felix/internal/testkit/workload"
)

const (
	// Tenant is the tenant of simulated clusters and of package devcluster.
	Tenant = simcluster.Tenant
	// WaitTimeout limits every wait. It is not a performance target.
	WaitTimeout = 90 * time.Second
)

// Member is a broker or relay: a process or a simulated node.
type Member interface {
	NodeID() string
	ClientAddr() string
	AdminAddr() string
	// Spawn starts the broker in the background, unless it is running.
	Spawn()
	// Kill ends the broker at once, if it is running.
	Kill()
	// Running reports whether the broker was started and has not been stopped or killed.
	Running() bool
	// ExitStatus reports whether the broker has exited since its last start, and why.
	ExitStatus() (exited bool, err error)
}

// Cluster is a set of brokers, and the credentials of their clients.
type Cluster struct {
	T             *testing.T
	Sim           *Simulation // nil if the brokers are processes
	Dir           string      // of the processes
	Members       []Member
	Token, CAFile string
	Relay         Member // if set, the clients of a liveStream connect to it
}

// StartAll starts the stopped members and waits until all serve.
func (c *Cluster) StartAll() {
	c.T.Helper()
	for _, m := range c.Members {
		m.Spawn()
	}
	for _, m := range c.Members {
		c.UntilReady(m)
	}
}

// Admin returns a client of a member's admin API.
func (c *Cluster) Admin(m Member) *admin.Client {
	hc := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	if c.Sim != nil {
		hc = c.Sim.HTTP()
	}
	hc.Timeout = WaitTimeout
	return &admin.Client{BaseURL: "http://" + m.AdminAddr(), Token: c.Token, HTTP: hc}
}

// ClientConfig returns the default settings of a client of the given brokers.
func (c *Cluster) ClientConfig(members ...Member) client.Config {
	cfg := client.Config{Tenant: Tenant, Token: c.Token, CAFile: c.CAFile, Transport: client.Transport(testkit.Transport())}
	if c.Sim != nil {
		cfg = c.Sim.ClientConfig()
	}
	for _, m := range members {
		cfg.Addrs = append(cfg.Addrs, m.ClientAddr())
	}
	return cfg
}

// AnyAdmin returns an admin client for a running member.
func (c *Cluster) AnyAdmin() *admin.Client { return c.Admin(c.anyRunning()) }

func (c *Cluster) anyRunning() Member {
	c.T.Helper()
	for _, m := range c.Members {
		if m.Running() {
			return m
		}
	}
	c.T.Fatal("no broker is running")
	return nil
}

// AdminName returns the admin API's name of a stream.
func AdminName(stream string) admin.Name {
	return admin.Name{Tenant: Tenant, Namespace: workload.Namespace, Stream: stream}
}

// Create creates a stream and waits until it is writable and known to every broker.
func (c *Cluster) Create(name, durability string, change ...func(*admin.StreamSpec)) {
	c.T.Helper()
	spec := admin.StreamSpec{Name: AdminName(name), Durability: durability}
	for _, f := range change {
		f(&spec)
	}
	if _, _, err := c.AnyAdmin().CreateStream(c.T.Context(), spec, ""); err != nil {
		c.T.Fatalf("create %s: %v", name, err)
	}
	if len(c.Members) == 1 {
		return // a standalone broker reports no leader
	}
	c.Leader(name, 0)
	for _, m := range c.Members {
		c.Until("broker "+m.NodeID()+" knows who leads "+name, func() bool {
			node, err := c.ownerAt(m, name, 0)
			return err == nil && node != "" || !m.Running()
		})
	}
}

// Dial returns a client that tries first and then the other members, retrying until one is reachable. It is closed with
// the test.
func (c *Cluster) Dial(first Member, change ...func(*client.Config)) *client.Client {
	c.T.Helper()
	cfg := c.ClientConfig(append([]Member{first}, c.Others(first)...)...)
	cfg.PublishTimeout = WaitTimeout
	for _, f := range change {
		f(&cfg)
	}
	var cl *client.Client
	var last any
	c.Until("a client is connected", func() bool {
		var err error
		if cl, err = client.Dial(c.T.Context(), cfg); err != nil && !errors.Is(err, client.ErrRetryable) {
			c.T.Fatal(err)
		}
		last = err
		return err == nil
	}, &last)
	c.T.Cleanup(func() {
		if err := cl.Close(); err != nil && !strings.Contains(err.Error(), "closed") {
			c.T.Errorf("close client: %v", err)
		}
	})
	return cl
}

// Attach subscribes, retrying until the shard has a leader.
func (c *Cluster) Attach(ctx context.Context, cl *client.Client, stream string, cfg client.SubscribeConfig) (*client.Subscription, error) {
	ctx, cancel := context.WithTimeout(ctx, WaitTimeout)
	defer cancel()
	for {
		sub, err := cl.Subscribe(ctx, workload.Stream(stream), cfg)
		if !errors.Is(err, client.ErrRetryable) || ctx.Err() != nil {
			return sub, err
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// FirstAddrOnly restricts a client to its first address.
func FirstAddrOnly(cfg *client.Config) { cfg.Addrs = cfg.Addrs[:1] }

// Others returns all members except the given ones.
func (c *Cluster) Others(except ...Member) []Member {
	return slices.DeleteFunc(slices.Clone(c.Members), func(m Member) bool { return slices.Contains(except, m) })
}

// SmallLimits makes segment rolls, retention, reads from disk and lag notices frequent.
func SmallLimits(c *broker.Config) {
	c.Streams = broker.StreamDefaults{SegmentBytes: 256 << 10, TailBytes: 256 << 10, QueueEntries: 64}
	if c.Cluster != nil {
		c.Cluster.Groups = 2
	}
}
