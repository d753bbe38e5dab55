package pool

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/client/internal/dialer"
	"felix.dev/felix/internal/transport/sockerr"
)

const (
	// maxAlternatives limits the addresses that are dialed when a connection is silent.
	maxAlternatives = 5
	// alternativeStagger and one round trip separate those dials.
	alternativeStagger = 50 * time.Millisecond
)

// alternativeCheck is the state of a call to findAlternative. The zero value means that none has started.
type alternativeCheck struct {
	cancel  context.CancelFunc
	found   <-chan struct{}
	foundAt time.Time
}

func (a *alternativeCheck) reset() {
	if a.cancel != nil {
		a.cancel()
	}
	*a = alternativeCheck{}
}

// findAlternative distinguishes a failed broker or flow from an outage of the client's own link. It dials other brokers
// and the silent address until ctx ends, and closes the returned channel as soon as one of them responds.
func (p *Pool[C]) findAlternative(ctx context.Context, silent string, rtt time.Duration) <-chan struct{} {
	addrs := slices.DeleteFunc(p.Addrs(), func(addr string) bool { return addr == silent })
	addrs = slices.Insert(addrs, min(1, len(addrs)), silent) // it may be a load balancer, or the only reachable address
	found := make(chan struct{})
	p.cfg.Go(func() {
		dial := func(ctx context.Context, addr string) (none struct{}, _ error) {
			c, err := p.connect(ctx, []string{addr})
			if err == nil {
				c.base().Close("reachability check")
			} else if ctx.Err() != nil || !isRefusal(err) && !p.cfg.IsFinal(err) {
				return none, err
			}
			return none, nil
		}
		_, err := dialer.Race(ctx, addrs[:min(len(addrs), maxAlternatives)], alternativeStagger+rtt, dial,
			func(error) bool { return false }, func(struct{}) {})
		if err == nil {
			close(found)
		}
	})
	return found
}

// isRefusal reports whether a dial failed with a response from the other host, which proves that the link works.
func isRefusal(err error) bool {
	if e, ok := errors.AsType[*quic.TransportError](err); ok && e.Remote {
		return true
	}
	return sockerr.Refused(err) || sockerr.Reset(err)
}
