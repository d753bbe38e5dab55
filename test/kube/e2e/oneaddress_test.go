//go:build e2e

package e2e

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	felixv1 "felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/wire"
	felix "felix.dev/felix/client"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/internal/testkit"
)

// A client outside Kubernetes uses all shards of a Quorum stream through one address while a leader is replaced.
func TestOneAddress(t *testing.T) {
	long(t)
	t.Run("port-forward", func(t *testing.T) {
		b := shared(t).withStream(t, "forwarded")
		// A port-forward ends with its pod, so it must not lead to the leader.
		leader, entry := b.leader(t), b.name+"-0"
		if entry == leader {
			entry = b.name + "-1"
		}
		b.useAllShards(t, b.dial(t, b.portForward(t, entry)), leader)
	})
	t.Run("kubectl felix", func(t *testing.T) {
		mustHave(t, os.Getenv("E2E_PLUGIN"), "E2E_PLUGIN")
		shared(t).withStream(t, "plugin-forwarded").useAllShardsWithPlugin(t)
	})
	t.Run("NodePort", func(t *testing.T) {
		b := shared(t).withStream(t, "node-port")
		b.useAllShards(t, b.dial(t, b.nodePort(t)), b.leader(t))
	})
}

// withStream returns the same brokers with a new, sharded Quorum stream.
func (b *broker) withStream(t *testing.T, name string) *broker {
	t.Helper()
	stream := b.streamObject(name, felixv1.DurabilityQuorum)
	stream.Spec.Shards = shards
	testkit.Must(t, kube.apply(suiteCtx, stream))
	t.Cleanup(func() { _ = kube.Delete(context.WithoutCancel(suiteCtx), stream) })
	eventually(t, time.Minute, "the stream is ready", func(ctx context.Context) error { return b.streamReady(ctx, name) })
	return &broker{namespace: b.namespace, name: b.name, stream: name}
}

func (b *broker) portForward(t *testing.T, pod string) string {
	t.Helper()
	// kubectl rejects a port that the pod declares only for UDP. This is the client Service of `transport: Both`, for one pod.
	owner := &felixv1.FelixBroker{}
	owner.Namespace, owner.Name = b.namespace, b.name
	owner.Spec.Listeners = []felixv1.Listener{{Name: "quic", Port: 5000, Transport: felixv1.TransportBoth}}
	service := desired.ClientService(owner)
	service.Name, service.Labels, service.OwnerReferences = "forward-"+pod, nil, nil
	service.Spec.Selector = map[string]string{desired.LabelPodName: pod}
	testkit.Must(t, kube.Create(suiteCtx, service))
	t.Cleanup(func() { _ = kube.Delete(context.WithoutCancel(suiteCtx), service) })
	return b.forwardTo(t, "service/"+service.Name, "5000")
}

// forwardTo forwards a loopback address to a port of a Service or pod until the test ends.
func (b *broker) forwardTo(t *testing.T, target, targetPort string) string {
	t.Helper()
	addr := testkit.FreeAddr(t)
	host, port, err := net.SplitHostPort(addr)
	testkit.Must(t, err)
	r := &running{cmd: exec.CommandContext(suiteCtx, "kubectl", "--namespace", b.namespace, "port-forward", "--address", host, target, port+":"+targetPort)}
	r.cmd.Stdout, r.cmd.Stderr = r, r
	testkit.Must(t, r.cmd.Start())
	t.Cleanup(func() {
		_ = r.cmd.Process.Kill()
		_ = r.cmd.Wait()
		t.Log(r.printed())
	})
	eventually(t, time.Minute, "the port-forward listens", func(context.Context) error { return containsAll(r.printed(), "Forwarding from") })
	return addr
}

// nodePort adds a TCP listener for the duration of the test and returns one of its addresses.
func (b *broker) nodePort(t *testing.T) (addr string) {
	t.Helper()
	before := b.podIDs(t)
	b.patch(t, `{"spec":{"listeners":[{"name":"quic","port":5000},
		{"name":"outside","port":6000,"type":"NodePort","transport":"TCP","externalTrafficPolicy":"Cluster"}]}}`)
	t.Cleanup(func() { b.patch(t, `{"spec":{"listeners":[{"name":"quic","port":5000}]}}`) })
	eventually(t, time.Minute, "the listener has an address", func(ctx context.Context) error {
		fb, err := b.get(ctx)
		if err != nil {
			return err
		}
		for _, l := range fb.Status.Listeners {
			if l.Name == "outside" && len(l.Addresses) > 0 {
				addr = l.Addresses[0]
				return nil
			}
		}
		return fmt.Errorf("listeners: %v", fb.Status.Listeners)
	})
	b.settled(t, 3, 4*time.Minute)
	b.requireNoRestarts(t, before)
	return addr
}

func (b *broker) dial(t *testing.T, addr string) (c *felix.Client) {
	t.Helper()
	var bundle corev1.ConfigMap
	testkit.Must(t, kube.get(suiteCtx, b.namespace, b.name+"-ca", &bundle))
	cfg := felix.Config{
		Addrs: []string{addr}, Transport: felix.TransportTCP, Tenant: b.namespace, Token: b.token(t, "load"), RootCAs: x509.NewCertPool(),
		// A busy API server can stall the tunnel, and kubectl exits if a forwarded connection is reset.
		SilenceTimeout: 10 * time.Second, IdleTimeout: 20 * time.Second, DialTimeout: 10 * time.Second,
	}
	if !cfg.RootCAs.AppendCertsFromPEM([]byte(bundle.Data["ca.crt"])) {
		t.Fatal("the CA bundle has no certificate")
	}
	eventually(t, time.Minute, "a connection to "+addr, func(ctx context.Context) (err error) {
		c, err = felix.Dial(ctx, cfg)
		return err
	})
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// useAllShards checks that every record arrives once and in order before, while and after the leader's pod is replaced.
func (b *broker) useAllShards(t *testing.T, c *felix.Client, leader string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(suiteCtx, 6*time.Minute)
	defer cancel()
	stream := felix.Stream{Namespace: "default", Name: b.stream}
	layout, err := c.Shards(ctx, stream)
	testkit.Must(t, err)
	var subs [shards]*felix.Subscription
	for i := range subs {
		subs[i], err = c.Subscribe(ctx, stream, felix.SubscribeConfig{Shard: uint32(i), Start: felix.Earliest()})
		testkit.Must(t, err)
	}
	p, err := c.NewPublisher(stream, felix.PublisherConfig{Idempotent: true})
	testkit.Must(t, err)
	published := 0
	round := func() {
		for used := map[uint32]bool{}; len(used) < shards; published++ {
			text := fmt.Append(nil, published)
			pending, err := p.Publish(ctx, felix.Message{Payload: text, Key: text, Keyed: true})
			testkit.Must(t, err)
			_, err = pending.Wait(ctx)
			testkit.Must(t, err)
			shard := wire.ShardOf(text, true, layout.Count, layout.Routing)
			if e, err := subs[shard].Next(ctx); err != nil || string(e.Payload) != string(text) || e.Gap != 0 {
				t.Fatalf("shard %d: got %q with gap %d, %v; want %s", shard, e.Payload, e.Gap, err, text)
			}
			used[shard] = true
		}
	}
	round()
	before, err := c.ShardOwners(ctx, stream)
	testkit.Must(t, err)
	b.replaceDuring(t, leader, round)
	after, err := c.ShardOwners(ctx, stream)
	testkit.Must(t, err)
	if slices.Equal(before, after) {
		t.Errorf("no leader changed: %v", after)
	}
	for _, conn := range c.Connections() {
		if strings.Contains(conn.Addr, ".svc") {
			t.Errorf("the client reached the advertised address %s; run this test outside Kubernetes", conn.Addr)
		}
	}
}

// replaceDuring deletes a pod and repeats round until after its replacement is ready.
func (b *broker) replaceDuring(t *testing.T, name string, round func()) {
	t.Helper()
	old := b.pods(t)[name]
	testkit.Must(t, kube.Delete(suiteCtx, old.DeepCopy()))
	eventually(t, 4*time.Minute, "the leader is replaced", func(context.Context) error {
		round()
		if pod := b.pods(t)[name]; pod.UID == old.UID || !podReady(pod) {
			return fmt.Errorf("pod %s has not been replaced", name)
		}
		return nil
	})
	round()
}

// useAllShardsWithPlugin is useAllShards for one running `kubectl felix pub` and one running `kubectl felix sub`.
func (b *broker) useAllShardsWithPlugin(t *testing.T) {
	t.Helper()
	stdin, records, err := os.Pipe()
	testkit.Must(t, err)
	defer stdin.Close()
	defer records.Close()
	sub := b.start(t, nil, []string{"sub", b.stream, "--via=port-forward", "--account", "load", "--from", "earliest", "-o", "json"})
	pub := b.start(t, stdin, []string{"pub", b.stream, "--via=port-forward", "--account", "load", "--", "--idempotent", "--key-separator", ":"})
	t.Cleanup(func() {
		for _, r := range []*running{pub, sub} {
			_, _ = r.cmd.Process.Kill(), r.cmd.Wait()
			t.Log(&r.errs)
		}
	})
	published := 0
	round := func() {
		for range 16 * shards {
			published++
			_, err := fmt.Fprintf(records, "%d:%d\n", published, published)
			testkit.Must(t, err)
		}
		eventually(t, time.Minute, "kubectl felix sub prints the records", func(context.Context) error {
			if n := strings.Count(sub.printed(), "\n"); n < published {
				return fmt.Errorf("%d of %d", n, published)
			}
			return nil
		})
	}
	round()
	b.replaceDuring(t, b.leader(t), round)
	testkit.Must(t, records.Close())
	testkit.Must(t, pub.wait(t))
	testkit.Must(t, sub.stop(t, syscall.SIGINT))
	last, seen := map[int]int{}, map[int]bool{}
	for line := range strings.Lines(sub.printed()) {
		var r struct {
			Shard  int `json:"shard"`
			Number int `json:"payload,string"`
		}
		testkit.Must(t, json.Unmarshal([]byte(line), &r))
		if r.Number <= last[r.Shard] || seen[r.Number] {
			t.Fatalf("shard %d: record %d follows %d", r.Shard, r.Number, last[r.Shard])
		}
		last[r.Shard], seen[r.Number] = r.Number, true
	}
	if len(last) != shards || len(seen) != published {
		t.Errorf("read %d of %d records from %d of %d shards", len(seen), published, len(last), shards)
	}
}
