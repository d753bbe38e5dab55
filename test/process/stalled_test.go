//go:build chaos

package process

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math"
	"net"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/chaoskit"
	"felix.dev/felix/internal/testkit/workload"
)

const (
	// stalledVariable is the number of stalled subscribers. The test needs permission to create cgroups, so it runs only
	// if the variable is set.
	stalledVariable = "FELIX_STALLED_SUBSCRIBERS"

	stalledVolume  = 96 << 20 // bytes published, which is more than a tail ring stores
	stalledTimeout = 5 * time.Minute
	// minAdmitted is the number of subscribers that a broker must admit on any protocol.
	minAdmitted = 2000
)

// A broker with default settings survives stalled subscribers, and delivers every record to a healthy one.
func TestStalledSubscribersUnderMemoryLimit(t *testing.T) {
	if os.Getenv(stalledVariable) == "" {
		t.Skip("run 'make test-stalled', which creates cgroups")
	}
	count, err := strconv.Atoi(os.Getenv(stalledVariable))
	testkit.Must(t, err)
	for _, protocol := range []string{"websocket", "sse", "kafka", "tcp", "quic"} {
		for _, mode := range []string{"live", "replay"} {
			for _, size := range []int{1000, 200_000} {
				t.Run(fmt.Sprintf("%s-%s-%dKB", protocol, mode, size/1000), func(t *testing.T) {
					r := &stalledRun{protocol: protocol, subscribers: count, recordBytes: size}
					r.startBroker(t)
					r.run(mode == "replay")
				})
			}
		}
	}
}

type stalledRun struct {
	*chaoskit.Cluster
	protocol                 string
	subscribers, recordBytes int

	cgroup    *memoryCgroup
	endpoints endpoints
	tasks     sync.WaitGroup
	published uint64
}

func (r *stalledRun) startBroker(t *testing.T) {
	c, configs := prepare(t, 1, func(cfg *broker.Config) {
		cfg.Streams, cfg.Cluster, cfg.Limits = broker.StreamDefaults{}, nil, broker.Limits{}
		cfg.HTTP, cfg.Kafka = &broker.HTTP{Listen: testkit.FreeAddr(t)}, &broker.Kafka{Listen: testkit.FreeAddr(t)}
	})
	r.Cluster, r.cgroup = c, newMemoryCgroup(t, cgroupBytes)
	testkit.Must(t, r.cgroup.CountSockets())
	p := newMember(c, configs[0], r.cgroup.Launcher()...)
	c.Members = []chaoskit.Member{p}
	c.StartAll()
	c.Create(stalledStream, "Durable")

	pem, err := os.ReadFile(c.CAFile)
	testkit.Must(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	r.endpoints = endpoints{configs[0], c.ClientConfig(p), &tls.Config{
		RootCAs: roots, ServerName: "localhost", MinVersion: tls.VersionTLS13, CurvePreferences: []tls.CurveID{tls.X25519},
	}}
	patient(&r.endpoints.client)
	r.endpoints.client.RootCAs = roots
}

func (r *stalledRun) run(replay bool) {
	t := r.T
	ctx, cancel := context.WithTimeout(t.Context(), stalledTimeout)
	defer r.tasks.Wait()
	defer cancel()
	r.tasks.Go(func() {
		defer cancel()
		r.watchMemory(ctx)
	})
	publisher, err := r.Dial(r.Members[0], patient, func(cfg *client.Config) { cfg.Transport = "tcp" }).
		NewPublisher(workload.Stream(stalledStream), client.PublisherConfig{})
	testkit.Must(t, err)
	live := stalledVolume
	if replay {
		r.publish(ctx, publisher, stalledVolume)
		live /= 16
	}
	host := &subscriberHost{ctx: ctx, ip: net.IPv4(127, 0, 0, 1)}
	host.readable.Store(math.MaxInt64)
	first, end := r.published, r.published+uint64(live/r.recordBytes)
	next, err := r.endpoints.subscribe(r.protocol, host, first)
	testkit.Must(t, err)
	received := make(chan error, 1)
	r.tasks.Go(func() { received <- expectOffsets(next, first, end) })

	r.stallSubscribers(ctx)
	logMemory(r.Cluster, r.Members[0])
	began := time.Now()
	r.publish(ctx, publisher, live)
	if err := <-received; err != nil {
		t.Errorf("healthy subscriber: %v", err)
	}
	t.Logf("the healthy subscriber needed %v for %d MiB", time.Since(began).Round(time.Millisecond), live>>20)
	logMemory(r.Cluster, r.Members[0])
}

func expectOffsets(next nextOffset, first, end uint64) error {
	for want := first; want < end; want++ {
		switch got, err := next(); {
		case err != nil:
			return fmt.Errorf("read offset %d: %w", want, err)
		case got != want:
			return fmt.Errorf("got offset %d, want %d", got, want)
		}
	}
	return nil
}

func (r *stalledRun) publish(ctx context.Context, p *client.Publisher, bytes int) {
	payload := filled(0, r.recordBytes)
	for range bytes / r.recordBytes {
		_, err := p.Publish(ctx, client.Message{Payload: payload})
		testkit.Must(r.T, err)
		r.published++
	}
	testkit.Must(r.T, p.Flush(ctx))
}

// stallSubscribers connects the subscribers. They start at different offsets of any history, and soon stop reading.
func (r *stalledRun) stallSubscribers(ctx context.Context) {
	const dialers = 8 // each has its own address, to stay below limits.connections_per_address
	var dialing sync.WaitGroup
	var refused atomic.Int64
	for d := range dialers {
		dialing.Go(func() {
			for i := d; i < r.subscribers && ctx.Err() == nil; i += dialers {
				host := &subscriberHost{ctx: ctx, ip: net.IPv4(127, 0, 0, byte(2+d)), receiveBytes: 4 << 10}
				host.readable.Store(math.MaxInt64)
				next, err := r.endpoints.subscribe(r.protocol, host, uint64(i)*97%(r.published/2+1))
				host.readable.Store(4 << 10)
				if err != nil && refused.Add(1) == 1 {
					r.T.Logf("first refusal: %v", err)
				}
				if err == nil && r.protocol == "kafka" { // a consumer must fetch to stall
					r.tasks.Go(func() {
						for err == nil {
							_, err = next()
						}
					})
				}
			}
		})
	}
	dialing.Wait()
	admitted := r.subscribers - int(refused.Load())
	r.T.Logf("%d subscribers were admitted and %d refused", admitted, refused.Load())
	if want := min(r.subscribers, minAdmitted); admitted < want {
		r.T.Errorf("%d subscribers were admitted, want at least %d", admitted, want)
	}
}

// watchMemory checks the broker's memory until ctx ends or the broker exits. Cgroup v1 does not count socket buffers
// against the limit, so the absence of a kill is not enough.
func (r *stalledRun) watchMemory(ctx context.Context) {
	var peak, peakSockets int64
	for ; ctx.Err() == nil; pauseFor(ctx, 20*time.Millisecond) {
		if exited, err := r.Members[0].ExitStatus(); exited {
			r.T.Errorf("the broker has exited: %v", err)
			break
		}
		total, sockets, err := r.cgroup.Unreclaimable()
		if err != nil {
			r.T.Errorf("read the cgroup's memory: %v", err)
			break
		}
		peak, peakSockets = max(peak, total), max(peakSockets, sockets)
	}
	r.T.Logf("peak without the page cache: %d MiB; peak of socket buffers: %d MiB", peak>>20, peakSockets>>20)
	if peak > cgroupBytes {
		r.T.Errorf("the broker used %d MiB with its socket buffers, want at most %d", peak>>20, cgroupBytes>>20)
	}
}
