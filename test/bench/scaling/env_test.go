//go:build scaling

package scaling

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/cli/devcluster"
	"felix.dev/felix/internal/testkit"
)

const namespace = "default"

// deployment is the broker processes of a setting.
type deployment struct {
	*devcluster.Cluster

	admin   *admin.Client
	grownTo int // the setting's previous size, or 0
}

func deploy(t *testing.T, brokers int) *deployment {
	path, err := filepath.Abs(*binary)
	testkit.Must(t, err)
	c, err := devcluster.Prepare(t.Context(), devcluster.Config{
		Dir: t.TempDir(), Brokers: brokers, FreePorts: true, Binary: path, Kafka: "127.0.0.1:0",
		Change: func(_ string, cfg *broker.Config) {
			cfg.Limits.MaxStreams = 2 * growth * streams.size
			cfg.Limits.ConnectionsPerAddress = 2 * growth * workers.size
		},
	})
	testkit.Must(t, err)
	t.Cleanup(func() {
		c.Kill()
		if t.Failed() {
			t.Logf("log of %s:\n%s", c.Brokers[0].Name, c.Brokers[0].LogTail(4<<10))
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), stepTimeout)
	defer cancel()
	testkit.Must(t, c.Start(ctx))
	testkit.Must(t, c.Settled(ctx))
	return &deployment{Cluster: c, admin: c.HTTP(c.Brokers[0])}
}

// env is a deployment at one size, during one step. Its methods fail the step's test.
type env struct {
	*deployment

	t    *testing.T
	ctx  context.Context // ends with the step
	size int
}

func (d *deployment) env(t *testing.T, size int) *env {
	ctx, cancel := context.WithTimeout(t.Context(), stepTimeout)
	t.Cleanup(cancel)
	return &env{deployment: d, t: t, ctx: ctx, size: size}
}

func (e *env) dial() *client.Client {
	c, err := client.Dial(e.ctx, client.Config{
		Addrs: e.Addrs(), CAFile: e.CAFile, Tenant: devcluster.Tenant, Token: e.Token, Transport: client.TransportTCP,
	})
	testkit.Must(e.t, err)
	e.t.Cleanup(func() { c.Close() })
	return c
}

// background runs a task until the step ends.
func (e *env) background(task func(ctx context.Context) error) {
	var running sync.WaitGroup
	running.Go(func() {
		if err := task(e.ctx); err != nil && e.ctx.Err() == nil {
			e.t.Errorf("background task: got %v, want no error", err)
		}
	})
	e.t.Cleanup(running.Wait)
}

// each calls do for the numbers from first up to end, several at a time.
func (e *env) each(first, end int, do func(i int) error) {
	var g errgroup.Group
	g.SetLimit(16)
	for i := first; i < end; i++ {
		g.Go(func() error { return do(i) })
	}
	testkit.Must(e.t, g.Wait())
}

func nameOf(s client.Stream) admin.Name {
	return admin.Name{Tenant: devcluster.Tenant, Namespace: s.Namespace, Stream: s.Name}
}

func numbered(prefix string, i int) client.Stream {
	return client.Stream{Namespace: namespace, Name: fmt.Sprintf("%s-%07d", prefix, i)}
}

func (e *env) create(s client.Stream, spec admin.StreamSpec) error {
	spec.Name = nameOf(s)
	_, _, err := e.admin.CreateStream(e.ctx, spec, "")
	return err
}

// publish sends n messages in order, and waits for their acknowledgements.
func publish(ctx context.Context, c *client.Client, s client.Stream, n int, message func(i int) client.Message) error {
	p, err := c.NewPublisher(s, client.PublisherConfig{Idempotent: true})
	if err != nil {
		return err
	}
	defer p.Close(ctx)
	for i := range n {
		if _, err := p.Publish(ctx, message(i)); err != nil {
			return err
		}
	}
	return p.Flush(ctx)
}

// cpuTime sums the scheduler's statistics of all brokers, because /proc/PID/stat counts only ticks of 10 ms.
func (e *env) cpuTime() (total time.Duration) {
	for _, b := range e.Brokers {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", b.Pid())) // the pattern is valid
		if len(threads) == 0 {
			e.t.Fatalf("read the scheduler statistics of broker %s: got no threads, want a running process on Linux", b.Name)
		}
		for _, name := range threads {
			text, err := os.ReadFile(name)
			testkit.Must(e.t, err)
			first, _, _ := strings.Cut(string(text), " ")
			nanoseconds, err := strconv.ParseInt(first, 10, 64)
			testkit.Must(e.t, err)
			total += time.Duration(nanoseconds)
		}
	}
	return total
}
