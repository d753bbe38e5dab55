//go:build compat

package compat

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// TestOnlyCurrentClientsAreSpread reads a shard with many subscribers of each client, before and after the last broker is
// upgraded. The released benchmark's subscribers do not reconnect, and verify every record.
func TestOnlyCurrentClientsAreSpread(t *testing.T) {
	t.Parallel()
	const subscribers = 100
	earlier := releases[:3] // the releases without follower reads
	released, stream := earlier[len(earlier)-1], client.Stream{Namespace: "default", Name: "s"}
	d := newCluster(t, released, 3)
	for i, with := range []*build{released, current, current} {
		d.start(t, d.brokers[i], with)
	}
	d.awaitHealthy(t)
	d.felix(t, current, "stream", "create", stream.Name, "--durability", "Quorum")
	readWithReleases := func() {
		d.awaitPreferredLeaders(t)
		for _, with := range earlier {
			d.felix(t, with, "bench", "latency", "--addr", strings.Join(d.client.Addrs, ","), "--stream", stream.Name,
				"--fanout", strconv.Itoa(subscribers), "--conns=4", "--rate=0", "--warmup=0s", "--duration=100ms")
		}
	}
	subscribeWithCurrent := func(ctx context.Context) {
		c := d.dial(t)
		defer c.Close()
		for range subscribers {
			_, err := c.Subscribe(ctx, stream, client.SubscribeConfig{})
			testkit.Must(t, err)
		}
	}

	readWithReleases()
	subscribeWithCurrent(t.Context())
	if got := d.followerReads(t); got != 0 {
		t.Fatalf("follower reads in a mixed cluster: got %d, want 0", got)
	}

	stop(t, syscall.SIGTERM, d.brokers[0])
	d.start(t, d.brokers[0], current)
	d.awaitHealthy(t)
	testkit.Retry(t, "spread the current client", pollInterval, func(ctx context.Context) error {
		if subscribeWithCurrent(ctx); d.followerReads(t) == 0 {
			return errors.New("got no follower reads, want some")
		}
		return nil
	})
	before := d.followerReads(t)
	readWithReleases()
	if got := d.followerReads(t) - before; got != 0 {
		t.Errorf("follower reads of released clients: got %d, want 0", got)
	}
}

// awaitPreferredLeaders waits until no leadership transfer is pending.
func (d *deployment) awaitPreferredLeaders(t *testing.T) {
	t.Helper()
	testkit.Retry(t, "groups have their preferred leaders", pollInterval, func(ctx context.Context) error {
		status, err := d.status(ctx, d.brokers[1])
		for _, g := range status.Groups {
			if g.Group != 0 && g.Leader != g.Target[0] {
				return fmt.Errorf("group %d: got leader %q, want %s", g.Group, g.Leader, g.Target[0])
			}
		}
		return err
	})
}

// followerReads returns the number of subscribers that followers have admitted.
func (d *deployment) followerReads(t *testing.T) (total int) {
	t.Helper()
	for _, b := range d.brokers {
		_, body, err := b.request(t.Context(), http.MethodGet, "/metrics", d.token)
		testkit.Must(t, err)
		if _, rest, ok := strings.Cut(body, "\nfelix_follower_reads_started_total "); ok {
			n, err := strconv.Atoi(strings.Fields(rest)[0])
			testkit.Must(t, err)
			total += n
		}
	}
	return total
}
