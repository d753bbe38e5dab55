package broker

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// poolEvery is how often the pool's name is looked up.
const poolEvery = 10 * time.Second

// relayPool are the relays that serve the same upstream.
type relayPool struct {
	self   wire.Broker
	addrs  atomic.Pointer[[]string]
	lookup func(ctx context.Context, name string) ([]*net.SRV, error)
	log    *slog.Logger

	stop  context.CancelFunc
	tasks sync.WaitGroup
}

func newRelayPool(c *Config) *relayPool {
	p := &relayPool{
		self: wire.Broker{NodeID: c.NodeID, Addr: c.Advertise}, log: c.Log, stop: func() {},
		lookup: func(ctx context.Context, name string) ([]*net.SRV, error) {
			_, all, err := net.DefaultResolver.LookupSRV(ctx, "", "", name)
			return all, err
		},
	}
	p.learn(c.Relay.Pool)
	if name := c.Relay.PoolSRV; name != "" {
		ctx, stop := context.WithCancel(context.Background())
		p.stop = stop
		p.tasks.Go(func() { p.follow(ctx, name) })
	}
	return p
}

// learn takes addresses, but for this relay's own.
func (p *relayPool) learn(addrs []string) {
	all := slices.DeleteFunc(slices.Clone(addrs), func(a string) bool { return sameAddr(a, p.self.Addr) })
	slices.Sort(all)
	all = slices.Compact(all)
	p.addrs.Store(&all)
}

// sameAddr compares addresses of which one may be short for the other: a name in
// Kubernetes has the cluster's domain at its end, or has not.
func sameAddr(a, b string) bool {
	ah, ap, errA := net.SplitHostPort(a)
	bh, bp, errB := net.SplitHostPort(b)
	return errA == nil && errB == nil && ap == bp && (ah == bh || strings.HasPrefix(ah, bh+".") || strings.HasPrefix(bh, ah+"."))
}

// follow looks the pool's name up again and again. What cannot be looked up stays what it was.
func (p *relayPool) follow(ctx context.Context, name string) {
	tick := time.NewTicker(poolEvery)
	defer tick.Stop()
	for {
		if records, err := p.lookup(ctx, name); err == nil {
			p.learn(srvAddrs(records))
		} else if ctx.Err() == nil {
			p.log.Debug("failed to resolve the relay pool", slog.String("name", name), slog.Any("error", err))
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

func srvAddrs(records []*net.SRV) []string {
	out := make([]string, 0, len(records))
	for _, r := range records {
		out = append(out, net.JoinHostPort(strings.TrimSuffix(r.Target, "."), strconv.Itoa(int(r.Port))))
	}
	return out
}

// brokers are all relays of the pool, for a topology.
func (p *relayPool) brokers() []wire.Broker {
	out := []wire.Broker{p.self}
	for _, a := range *p.addrs.Load() {
		out = append(out, wire.Broker{NodeID: a, Addr: a})
	}
	slices.SortFunc(out, func(a, b wire.Broker) int { return cmp.Compare(a.Addr, b.Addr) })
	return out
}

// others are where readers may go on.
func (p *relayPool) others() (out []*stream.Moved) {
	for _, a := range *p.addrs.Load() {
		out = append(out, &stream.Moved{NodeID: a, Addr: a})
	}
	return out
}

func (p *relayPool) close() {
	p.stop()
	p.tasks.Wait()
}
