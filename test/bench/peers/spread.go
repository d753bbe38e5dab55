package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
)

// The spread scenario measures the subscribers of one Quorum shard on three Felix brokers, and then kills the leader.
var _ = register("spread", func(f *flag.FlagSet) scenario {
	l := &spreadLoad{}
	felix := f.String("felix", "bin/felix", "path of the felix binary")
	f.IntVar(&l.fanout, "fanout", 3000, "number of subscribers, each with its own client")
	f.DurationVar(&l.interval, "interval", 100*time.Millisecond, "time between records")
	f.StringVar(&l.transport, "transport", "tcp", "tcp or quic")
	f.BoolVar(&l.leaderOnly, "leader-only", false, "keep the subscribers on the leader, and measure only CPU")
	return func(ctx context.Context, o options) (metrics, error) {
		l.options, l.results = o, metrics{}
		defer l.cluster.stop()
		if err := l.cluster.start(ctx, o.dir, *felix, ""); err != nil {
			return nil, err
		}
		mint := strings.Fields("token mint --key b.pem --tenant b --manage */* --perm stream.manage:cluster")
		token, err := l.cluster.command(ctx, l.cluster.brokers[0].cmd.Path, mint...).Output()
		if err != nil {
			return nil, fmt.Errorf("mint an admin token: %w", err)
		}
		l.adminToken = strings.TrimSpace(string(token))
		steps := []func(context.Context) error{l.createStream, l.measureLatency, l.subscribe, l.measureCPU, l.killLeader}
		if l.leaderOnly {
			steps = []func(context.Context) error{l.createStream, l.subscribe, l.measureCPU}
		}
		for _, step := range steps {
			if err := step(ctx); err != nil {
				return nil, err
			}
		}
		return l.results, nil
	}
})

var spreadStream = client.Stream{Namespace: "default", Name: "s"}

type spreadLoad struct {
	options
	fanout     int
	interval   time.Duration
	transport  string
	leaderOnly bool

	cluster             kafkaCluster
	adminToken          string
	publisher           *client.Client
	clients, deliveries atomic.Int64
	failure             atomic.Pointer[error]
	results             metrics
}

// connect returns a new client. Clients prefer the brokers in turn, as behind a Service.
func (l *spreadLoad) connect(ctx context.Context) (*client.Client, error) {
	c, first := &l.cluster, l.clients.Add(1)%clusterSize
	return client.Dial(ctx, client.Config{
		Addrs: slices.Concat(c.nativeAddrs[first:], c.nativeAddrs[:first]), Transport: client.Transport(l.transport),
		Tenant: "b", Token: c.token, CAFile: filepath.Join(c.dir, certFile), ServerName: "127.0.0.1",
	})
}

func (l *spreadLoad) admin(broker int) *admin.Client {
	return &admin.Client{BaseURL: "http://" + l.cluster.adminAddrs[broker], Token: l.adminToken}
}

// createStream first waits until every group has all its replicas and its preferred leader.
func (l *spreadLoad) createStream(ctx context.Context) error {
	err := pollUntil("the cluster to settle", func() bool {
		time.Sleep(100 * time.Millisecond)
		status, err := l.admin(0).ClusterStatus(ctx)
		settled := err == nil
		for _, g := range status.Groups {
			settled = settled && len(g.Members) == clusterSize && (g.Group == 0 || g.Leader == g.Target[0])
		}
		return settled
	})
	if err != nil {
		return err
	}
	name := admin.Name{Tenant: "b", Namespace: spreadStream.Namespace, Stream: spreadStream.Name}
	if _, _, err = l.admin(0).CreateStream(ctx, admin.StreamSpec{Name: name, Durability: "Quorum"}, ""); err != nil {
		return err
	}
	if l.publisher, err = l.connect(ctx); err != nil {
		return err
	}
	return l.publish(ctx)
}

func (l *spreadLoad) publish(ctx context.Context) error {
	_, err := l.publisher.Publish(ctx, spreadStream, client.Message{Payload: l.payload()})
	return err
}

// subscriptions returns a broker's subscriptions.
func (l *spreadLoad) subscriptions(ctx context.Context, broker int) ([]admin.Subscription, error) {
	list, err := l.admin(broker).Subscriptions(ctx, admin.SubscriptionQuery{})
	return list.Subscriptions, err
}

// subscribeOnBoth returns a subscription on the leader and one on a follower. It opens more until the leader spreads them.
func (l *spreadLoad) subscribeOnBoth(ctx context.Context, c *client.Client) ([]*client.Subscription, error) {
	var subs []*client.Subscription
	for len(subs) < l.fanout {
		sub, err := c.Subscribe(ctx, spreadStream, client.SubscribeConfig{})
		if err != nil {
			return nil, err
		}
		for broker := range clusterSize {
			served, err := l.subscriptions(ctx, broker)
			if err != nil {
				return nil, err
			}
			if len(served) > 0 && served[0].Follower {
				for _, extra := range subs[1:] {
					err = errors.Join(err, extra.Close())
				}
				return []*client.Subscription{subs[0], sub}, err
			}
		}
		subs = append(subs, sub)
	}
	return nil, errors.New("no subscription reached a follower; use --leader-only for an older release")
}

// measureLatency compares the times in which the leader and a follower deliver the same records.
func (l *spreadLoad) measureLatency(ctx context.Context) (err error) {
	c, err := l.connect(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	subs, err := l.subscribeOnBoth(ctx, c)
	if err != nil {
		return err
	}
	var latencies [3][]time.Duration
	for range 200 {
		time.Sleep(10 * time.Millisecond)
		began := time.Now()
		err := inParallel(len(latencies), func(i int) (err error) {
			if i < len(subs) {
				_, err = subs[i].Next(ctx)
			} else {
				err = l.publish(ctx)
			}
			latencies[i] = append(latencies[i], time.Since(began))
			return err
		})
		if err != nil {
			return err
		}
	}
	for i, suffix := range []string{"_leader_us", "_follower_us", "_publish_us"} {
		l.results.addPercentiles(suffix, latencies[i])
	}
	l.results["follower_added_us"] = l.results["p50_follower_us"] - l.results["p50_leader_us"]
	return nil
}

// subscribe starts the subscribers, which run until the process exits.
func (l *spreadLoad) subscribe(ctx context.Context) error {
	const workers = 32
	return inParallel(workers, func(worker int) error {
		for i := worker; i < l.fanout; i += workers {
			c, err := l.connect(ctx)
			if err != nil {
				return err
			}
			var sub *client.Subscription
			timedOut := pollUntil("the new stream to open", func() bool { // NoReconnect disables the client's retries
				sub, err = c.Subscribe(ctx, spreadStream, client.SubscribeConfig{NoReconnect: l.leaderOnly})
				return !errors.Is(err, client.ErrRetryable)
			})
			if err != nil {
				return errors.Join(timedOut, err)
			}
			go func() {
				for ; err == nil; l.deliveries.Add(1) {
					if _, err = sub.Next(ctx); err != nil {
						l.failure.Store(&err)
					}
				}
			}()
		}
		return nil
	})
}

// publishFor publishes at least one record, and waits until every subscriber has all of them.
func (l *spreadLoad) publishFor(ctx context.Context, d time.Duration) error {
	want, began := l.deliveries.Load(), time.Now()
	for at := time.Duration(0); at <= d; at += l.interval {
		time.Sleep(at - time.Since(began))
		if err := l.publish(ctx); err != nil {
			return err
		}
		want += int64(l.fanout)
	}
	err := pollUntil("the deliveries", func() bool { return l.deliveries.Load() >= want || l.failure.Load() != nil })
	if failure := l.failure.Load(); failure != nil {
		return fmt.Errorf("subscriber: %w", *failure)
	}
	return err
}

func (l *spreadLoad) measureCPU(ctx context.Context) error {
	var samples [2][clusterSize]usage
	for i, d := range []time.Duration{l.warmup, l.duration} {
		err := l.publishFor(ctx, d)
		for broker := 0; broker < clusterSize && err == nil; broker++ {
			samples[i][broker], err = l.cluster.brokers[broker].usage()
		}
		if err != nil {
			return err
		}
	}
	for broker := range clusterSize {
		cpu := (samples[1][broker].CPU - samples[0][broker].CPU).Seconds()
		l.results["busiest_cpu_s"] = max(l.results["busiest_cpu_s"], cpu)
		l.results["total_cpu_s"] += cpu
	}
	return nil
}

// killLeader counts the subscriptions of followers that do not outlast the leader.
func (l *spreadLoad) killLeader(ctx context.Context) error {
	leader := -1
	var before [clusterSize][]admin.Subscription
	for broker := range clusterSize {
		var err error
		if before[broker], err = l.subscriptions(ctx, broker); err != nil {
			return err
		}
		if len(before[broker]) > 0 && !before[broker][0].Follower {
			leader = broker
		}
	}
	if leader < 0 {
		return errors.New("the leader has no subscribers")
	}
	if err := l.cluster.brokers[leader].cmd.Process.Kill(); err != nil {
		return err
	}
	time.Sleep(5 * time.Second) // longer than a follower serves without a leader
	if err := l.publishFor(ctx, 0); err != nil {
		return err
	}
	for _, broker := range []int{(leader + 1) % clusterSize, (leader + 2) % clusterSize} {
		after, err := l.subscriptions(ctx, broker)
		if err != nil {
			return err
		}
		l.results["on_followers"] += float64(len(before[broker]))
		ended := slices.DeleteFunc(before[broker], func(b admin.Subscription) bool {
			return slices.ContainsFunc(after, func(a admin.Subscription) bool { return a.ID == b.ID })
		})
		l.results["interrupted_on_followers"] += float64(len(ended))
	}
	return nil
}
