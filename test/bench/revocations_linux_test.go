package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/cli/devcluster"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/proc"
)

var (
	idleSubjects = flag.Int("idle-subjects", 10_000, "subscribers of each broker, and revocations, in BenchmarkIdleWithRevocations")
	idlePeriod   = flag.Duration("idle-period", 75*time.Second, "measured time in BenchmarkIdleWithRevocations, after a warm-up of half as long")
	idleAddr     = flag.String("idle-addr", "", "set by BenchmarkIdleWithRevocations for its child processes: the address of the broker to subscribe to")
)

// BenchmarkIdleWithRevocations compares the idle CPU time of two standalone brokers that run at once. Each subscriber
// has its own TCP connection, token and subject. One broker also has a revocation for each subject, which the subject's
// token is newer than. It needs bin/felix.
func BenchmarkIdleWithRevocations(b *testing.B) {
	if *idleAddr != "" {
		b.Fatal(runIdleSubscribers(b.Context()))
	}
	without, with := startIdleBroker(b), startIdleBroker(b)
	revoked := time.Now().Add(-time.Hour)
	entries := make([]admin.Revocation, *idleSubjects)
	for i := range entries {
		entries[i] = admin.Revocation{Tenant: devcluster.Tenant, Subject: idleSubject(i), Cutoff: revoked, RevokedAt: revoked}
	}
	testkit.Must(b, with.admin.MergeRevocations(b.Context(), entries))

	// Each broker's subscribers have their own process, because together they can exceed the open-file limit.
	subscribers := []*proc.Process{without.startSubscribers(b), with.startSubscribers(b)}
	b.Cleanup(func() {
		if b.Failed() {
			b.Logf("subscribers:\n%s\n%s", subscribers[0].Stdout(), subscribers[1].Stdout())
		}
	})
	deadline := time.Now().Add(90 * time.Second)
	for _, p := range subscribers {
		for ; !strings.Contains(p.Stdout(), subscribedLine); time.Sleep(100 * time.Millisecond) {
			if p.RequireRunning(b); time.Now().After(deadline) {
				b.Fatal("the subscribers have not connected in time")
			}
		}
	}
	time.Sleep(*idlePeriod / 2)

	base, loaded, began := -without.cpuSeconds(b), -with.cpuSeconds(b), time.Now()
	for b.Loop() {
		time.Sleep(*idlePeriod)
	}
	base, loaded = base+without.cpuSeconds(b), loaded+with.cpuSeconds(b)
	elapsed := time.Since(began).Seconds()
	for _, p := range subscribers {
		p.RequireRunning(b)
	}
	b.ReportMetric(100*base/elapsed, "%core-without")
	b.ReportMetric(100*loaded/elapsed, "%core-with")
	b.ReportMetric(100*(loaded/base-1), "%growth")
}

func idleSubject(i int) string { return fmt.Sprintf("user-%06d@example.com", i) }

type idleBroker struct {
	*devcluster.Broker

	files *devcluster.Cluster
	admin *admin.Client
}

func startIdleBroker(b *testing.B) *idleBroker {
	b.Helper()
	binary, err := filepath.Abs("../../bin/felix")
	testkit.Must(b, err)
	files, err := devcluster.Prepare(b.Context(), devcluster.Config{
		Dir: b.TempDir(), Brokers: 1, FreePorts: true, Binary: binary,
		Change: func(_ string, cfg *broker.Config) {
			*cfg = broker.Config{DataDir: cfg.DataDir, Listen: cfg.Listen, Admin: cfg.Admin, TLS: cfg.TLS, Auth: cfg.Auth}
			// The defaults admit fewer connections, and all subscribers share the loopback address.
			cfg.Limits.Connections, cfg.Limits.ConnectionsPerAddress = *idleSubjects+1, *idleSubjects+1
		},
	})
	testkit.Must(b, err)
	s := &idleBroker{Broker: files.Brokers[0], files: files}
	s.admin = &admin.Client{BaseURL: "http://" + s.Admin, Token: files.Token}
	testkit.Must(b, s.Start())
	b.Cleanup(s.Kill)
	testkit.Retry(b, "the stream is created", 100*time.Millisecond, func(ctx context.Context) error {
		_, _, err := s.admin.CreateStream(ctx, admin.StreamSpec{Name: admin.Name{Tenant: devcluster.Tenant, Namespace: "default", Stream: "idle"}}, "")
		return err
	})
	return s
}

func (s *idleBroker) startSubscribers(b *testing.B) *proc.Process {
	b.Helper()
	self, err := os.Executable()
	testkit.Must(b, err)
	return proc.Runner{Dir: s.files.Dir}.Start(b, self, "-test.run=^$", "-test.bench=^BenchmarkIdleWithRevocations$",
		"-idle-addr="+s.Addr, fmt.Sprint("-idle-subjects=", *idleSubjects), s.files.CAFile)
}

const subscribedLine = "all subscribed"

// runIdleSubscribers runs in the broker's directory, with the CA file as its argument, until a subscription fails.
func runIdleSubscribers(ctx context.Context) error {
	key, err := auth.LoadKey(vfs.OS, "key.pem")
	if err != nil {
		return err
	}
	ended := make(chan error, *idleSubjects)
	var connecting errgroup.Group
	connecting.SetLimit(16)
	for i := range *idleSubjects {
		connecting.Go(func() error {
			sub, err := subscribeAs(ctx, key, idleSubject(i))
			if err == nil {
				go func() {
					_, err := sub.Next(ctx) // nothing is published
					ended <- err
				}()
			}
			return err
		})
	}
	if err := connecting.Wait(); err != nil {
		return err
	}
	fmt.Println(subscribedLine)
	return <-ended
}

func subscribeAs(ctx context.Context, key auth.SigningKey, subject string) (*client.Subscription, error) {
	token, err := auth.Mint(key, auth.Claims{
		Subject: subject, Tenant: devcluster.Tenant, IssuedAt: time.Now(), Expires: time.Now().Add(time.Hour), Permissions: []string{"stream.subscribe:stream:" + devcluster.Tenant + "/*"},
	})
	if err != nil {
		return nil, err
	}
	c, err := client.Dial(ctx, client.Config{Addrs: []string{*idleAddr}, CAFile: flag.Arg(0), Tenant: devcluster.Tenant, Token: token, Transport: client.TransportTCP})
	if err != nil {
		return nil, err
	}
	return c.Subscribe(ctx, client.Stream{Namespace: "default", Name: "idle"}, client.SubscribeConfig{NoReconnect: true})
}

// cpuSeconds sums the scheduler's statistics, because /proc/PID/stat counts only ticks of 10 ms.
func (s *idleBroker) cpuSeconds(b *testing.B) (seconds float64) {
	b.Helper()
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", s.Pid())) // the pattern is valid
	for _, name := range threads {
		text, err := os.ReadFile(name)
		testkit.Must(b, err)
		first, _, _ := strings.Cut(string(text), " ")
		nanoseconds, err := strconv.ParseFloat(first, 64)
		testkit.Must(b, err)
		seconds += nanoseconds / 1e9
	}
	if seconds == 0 {
		b.Fatalf("the kernel has no scheduler statistics of process %d", s.Pid())
	}
	return seconds
}
