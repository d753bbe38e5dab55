package faults_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

const deviceHost = "device"

// deviceEnv is a standalone broker with one stream, and a host for devices whose link can fail.
type deviceEnv struct {
	endpoint
	cluster *simcluster.Cluster
	core    *simcluster.Node
	stream  client.Stream
	// mint returns a token that expires after the given time.
	mint    func(valid time.Duration) string
	offline atomic.Bool
	next    uint64 // number of the next record
}

func newDeviceEnv(t *testing.T) *deviceEnv {
	t.Helper()
	c := simcluster.New(t, testkit.Seed(t))
	core := c.AddStandalone(nodeName)
	file := core.Config.Auth.Keys[tenant]
	trusted, err := auth.ParseJWKS(testkit.ReadFile(t, file))
	testkit.Must(t, err)
	key, err := auth.GenerateKey(nil)
	testkit.Must(t, err)
	trusted, err = auth.NewKeySet(append(trusted.Keys(), key.Public())...)
	testkit.Must(t, err)
	testkit.Must(t, auth.WriteJWKS(vfs.OS, file, trusted))
	core.Start()
	e := &deviceEnv{endpoint: endpoint{t: t, client: c.ClientConfig(core), admin: core.Admin()}, cluster: c, core: core}
	e.mint = func(valid time.Duration) string {
		token, err := auth.Mint(key, auth.Claims{
			Subject: "device", Tenant: tenant, IssuedAt: time.Now(), Expires: time.Now().Add(valid),
			Permissions: []string{"stream.subscribe:stream:" + tenant + "/*", "cache.read:cache:" + tenant + "/*"},
		})
		if err != nil {
			t.Error(err)
		}
		return token
	}
	e.stream = e.create("s")
	return e
}

// device connects a client with Config.Device from the devices' host.
func (e *deviceEnv) device(to *simcluster.Node, change ...func(*client.Config)) *client.Client {
	e.t.Helper()
	return to.Client(func(c *client.Config) {
		c.Device, c.Network = true, e.cluster.Net.Host(deviceHost)
		for _, f := range change {
			f(c)
		}
	})
}

func (e *deviceEnv) setOffline(offline bool) {
	if e.offline.Store(offline); offline {
		e.cluster.Net.Isolate(deviceHost)
	} else {
		e.cluster.Net.Rejoin(deviceHost)
	}
}

// onlineTokenSource issues tokens that are valid for five minutes, and fails while the link is down.
func (e *deviceEnv) onlineTokenSource(c *client.Config) {
	c.TokenSource = func(context.Context) (string, error) {
		if e.offline.Load() {
			return "", errors.New("the token service is unreachable")
		}
		return e.mint(5 * time.Minute), nil
	}
}

// write runs f with a short-lived client, so that no keep-alives are sent for the rest of an outage.
func (e *deviceEnv) write(f func(c *client.Client)) {
	c := e.dial()
	f(c)
	testkit.Must(e.t, c.Close())
}

func (e *deviceEnv) publishRecords(n int) {
	e.write(func(c *client.Client) {
		for range n {
			_, err := c.Publish(bounded(e.t), e.stream, client.Message{Payload: record(1, e.next, 20)})
			testkit.Must(e.t, err)
			e.next++
		}
	})
}

// outlasting returns a context that ends well after an outage of the given length.
func outlasting(t *testing.T, outage time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), outage+10*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// Subscribers at a broker and at a relay, on both transports, receive every record once and in order.
func TestDevicesOutlastOutage(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, tt := range []struct {
		outage  time.Duration
		restart bool // the broker restarts and the tokens expire during the outage
	}{{45 * time.Second, false}, {45 * time.Second, true}, {time.Hour, false}, {time.Hour, true}} {
		t.Run(fmt.Sprintf("%v restart %v", tt.outage, tt.restart), func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				e := newDeviceEnv(t)
				relay := e.cluster.AddRelay("relay", []*simcluster.Node{e.core}).Start()
				file := filepath.Join(t.TempDir(), "token")
				renewFile := func(valid time.Duration) { testkit.Must(t, os.WriteFile(file, []byte(e.mint(valid)), 0o600)) }
				renewFile(10 * time.Second)
				const steps, perStep = 5, 4
				readers, ctx := errgroup.WithContext(outlasting(t, tt.outage))
				var clients []*client.Client
				for _, at := range []*simcluster.Node{e.core, relay} {
					for _, transport := range []client.Transport{client.TransportQUIC, client.TransportTCP} {
						// One of each pair resumes because of Config.Device, the other because of ResumeForever.
						device := (at == relay) == (transport == client.TransportTCP)
						c := e.device(at, func(c *client.Config) {
							c.Transport, c.Device = transport, device
							if tt.restart && at == relay {
								c.TokenFile = file
							} else if tt.restart {
								e.onlineTokenSource(c)
							}
						})
						clients = append(clients, c)
						var cfg client.SubscribeConfig
						if !device {
							cfg.ResumeTimeout = client.ResumeForever
						}
						r := newReader(subscribe(t, c, e.stream, cfg))
						r.check = numbered(0)
						readers.Go(func() error {
							if err := r.until(ctx, (steps+2)*perStep); err != nil {
								return fmt.Errorf("%s over %s: %w", at.Name, transport, err)
							}
							return nil
						})
					}
				}
				if tt.restart { // otherwise the link fails before the first record
					e.publishRecords(perStep)
					time.Sleep(time.Second)
				}
				e.setOffline(true)
				for step := range steps {
					e.publishRecords(perStep)
					time.Sleep(tt.outage / steps)
					if tt.restart && step == 2 {
						e.core.Kill()
						e.core.Start()
					}
				}
				e.setOffline(false)
				if tt.restart {
					time.Sleep(2 * time.Minute) // the token file is renewed only after the client has presented the old token
					renewFile(time.Hour)
				} else {
					e.publishRecords(perStep)
				}
				e.publishRecords(perStep)
				testkit.Must(t, readers.Wait())
				for _, c := range clients {
					testkit.Must(t, c.Close())
				}
			})
		})
	}
}

func TestDeviceWatchesGroupsAndAddedShardsOutlastOutage(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		const outage = 10 * time.Minute
		e := newDeviceEnv(t)
		_, _, err := e.admin.CreateCache(bounded(t), admin.CacheSpec{CacheName: admin.CacheName{Tenant: tenant, Namespace: namespace, Cache: "c"}}, "")
		testkit.Must(t, err)
		c := e.device(e.core, e.onlineTokenSource)
		tasks, ctx := errgroup.WithContext(outlasting(t, outage))
		done := errors.New("done")
		watch := func() error {
			err := c.Cache(namespace, "c").Watch(ctx, client.WatchConfig{Snapshot: true}, func(e client.CacheEvent) error {
				if e.Kind == client.CachePut {
					return done
				}
				return nil
			})
			if errors.Is(err, done) {
				return nil
			}
			return fmt.Errorf("watch: %w", err)
		}
		tasks.Go(watch)
		var consumed, resumed atomic.Int32
		tasks.Go(func() error {
			ctx, stop := context.WithCancel(ctx)
			defer stop()
			cfg := client.ConsumeConfig{OnResumed: func(uint32) { resumed.Add(1) }}
			return c.Consume(ctx, e.stream, "g", cfg, func(context.Context, client.Delivery) error {
				if consumed.Add(1) == 3 {
					stop()
				}
				return nil
			})
		})
		tasks.Go(func() error {
			for _, err := range c.FollowShards(ctx, e.stream, 1, func(uint32) client.SubscribeConfig { return client.SubscribeConfig{} }) {
				return err
			}
			return errors.New("the added shard was not followed")
		})
		time.Sleep(time.Second)
		e.setOffline(true)
		time.Sleep(outage / 2)
		// These start while the link is down.
		tasks.Go(watch)
		tasks.Go(func() error {
			sub, err := c.SubscribeSince(ctx, e.stream, time.Now().Add(-time.Hour), client.SubscribeConfig{})
			if err != nil {
				return err
			}
			return (&reader{sub: sub}).until(ctx, 3)
		})
		e.publishRecords(3)
		e.write(func(c *client.Client) {
			_, err := c.Cache(namespace, "c").Put(ctx, "k", []byte("v"), 0)
			testkit.Must(t, err)
		})
		_, err = e.admin.UpdateStream(ctx, adminName("s"), admin.StreamChange{Shards: new(uint32(2))})
		testkit.Must(t, err)
		time.Sleep(outage / 2)
		// The link returns before the token service does.
		e.cluster.Net.Rejoin(deviceHost)
		time.Sleep(2 * time.Minute)
		e.setOffline(false)
		testkit.Must(t, tasks.Wait())
		if consumed.Load() != 3 || resumed.Load() == 0 {
			t.Errorf("the group consumed %d of 3 records and resumed %d times", consumed.Load(), resumed.Load())
		}
		testkit.Must(t, c.Close())
	})
}

func TestPermanentErrorsAfterOutage(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		const outage = 10 * time.Minute
		e := newDeviceEnv(t)
		ctx := outlasting(t, outage)
		c := e.device(e.core)
		var tasks errgroup.Group
		expect := func(name string, c *client.Client, s client.Stream, cfg client.SubscribeConfig, ok func(client.Event, error) bool) {
			sub := subscribe(t, c, s, cfg)
			tasks.Go(func() error {
				if event, err := sub.Next(ctx); !ok(event, err) {
					t.Errorf("%s: got %+v, error %v", name, event, err)
				}
				return sub.Close()
			})
		}
		hasCode := func(err error, code wire.Code) bool {
			refused, ok := errors.AsType[*client.Error](err)
			return ok && refused.Code == code && !errors.Is(err, client.ErrResumeTimeout)
		}
		static := e.device(e.core, func(c *client.Config) { c.Token = e.mint(time.Minute) })
		expect("static token", static, e.stream, client.SubscribeConfig{}, func(_ client.Event, err error) bool {
			return hasCode(err, wire.CodeUnauthenticated) && strings.Contains(err.Error(), "the token expired at")
		})
		expect("deleted stream", c, e.create("deleted"), client.SubscribeConfig{}, func(_ client.Event, err error) bool {
			return hasCode(err, wire.CodeNotFound)
		})
		expect("explicit timeout", c, e.stream, client.SubscribeConfig{ResumeTimeout: time.Minute}, func(_ client.Event, err error) bool {
			return errors.Is(err, client.ErrResumeTimeout) && errors.As(err, new(*client.ConnectError))
		})
		expect("position removed", c, e.stream, client.SubscribeConfig{}, func(_ client.Event, err error) bool {
			cursor, ok := errors.AsType[*client.CursorError](err)
			return ok && cursor.Requested == 0 && cursor.Available == 3
		})
		expect("position removed, SkipLost", c, e.stream, client.SubscribeConfig{SkipLost: true}, func(event client.Event, err error) bool {
			return err == nil && event.Offset == 3 && event.Gap == 3
		})
		e.setOffline(true)
		time.Sleep(outage)
		e.publishRecords(5)
		e.write(func(c *client.Client) {
			_, err := c.Trim(ctx, e.stream, client.Trim{Before: 3})
			testkit.Must(t, err)
		})
		e.remove("deleted")
		e.setOffline(false)
		testkit.Must(t, tasks.Wait())
	})
}

// A subscription to a quiet stream does not carry the backoff of one outage into the next, and it resumes even if each
// read call is shorter than the backoff.
func TestQuietSubscriptionResumesWithShortReads(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		e := newDeviceEnv(t)
		var resumes []client.Resumed
		c := e.device(e.core, func(c *client.Config) { c.Transport = client.TransportTCP })
		sub := subscribe(t, c, e.stream, client.SubscribeConfig{OnResumed: func(r client.Resumed) { resumes = append(resumes, r) }})
		read := func(total, each time.Duration) {
			for range total / each {
				ctx, cancel := context.WithTimeout(t.Context(), each)
				_, err := sub.Next(ctx)
				cancel()
				if !errors.Is(err, context.DeadlineExceeded) {
					t.Fatalf("got error %v", err)
				}
			}
		}
		e.setOffline(true)
		read(10*time.Minute, time.Minute)
		e.setOffline(false)
		read(90*time.Second, 20*time.Millisecond)
		if len(resumes) != 1 {
			t.Fatalf("after the outage: resumed %d times", len(resumes))
		}
		read(time.Minute, time.Minute)
		e.cluster.Net.Reset(deviceHost, nodeName)
		read(time.Second, time.Second)
		if len(resumes) != 2 || resumes[1].Attempts != 1 {
			t.Errorf("after a reset: got %+v, want a second resume at the first attempt", resumes)
		}
	})
}

func TestDeviceWithSlowClockWaitsForNewToken(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		e := newDeviceEnv(t)
		var token atomic.Pointer[string]
		token.Store(new(e.mint(time.Hour)))
		c := e.device(e.core, func(c *client.Config) {
			c.TokenSource = func(context.Context) (string, error) { return *token.Load(), nil }
		})
		sub := subscribe(t, c, e.stream, client.SubscribeConfig{})
		var reading errgroup.Group
		reading.Go(func() error { return (&reader{sub: sub}).until(outlasting(t, 10*time.Minute), 1) })
		e.setOffline(true)
		e.publishRecords(1)
		e.core.StepClock(2 * time.Hour)
		time.Sleep(3 * time.Minute)
		e.setOffline(false)
		time.Sleep(3 * time.Minute)
		token.Store(new(e.mint(4 * time.Hour)))
		testkit.Must(t, reading.Wait())
	})
}
