package cluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/capability"
	"felix.dev/felix/broker/quorum"
)

// waitLogInterval is how often a starting broker logs the reason why it is waiting.
const sayAfter = 10 * time.Second

// join bootstraps, joins or rejoins the cluster, and returns once this broker has the catalog.
func (c *Cluster) enter(ctx context.Context) error {
	book := c.cfg.Book
	if err := c.checkFence(ctx); err != nil {
		return err
	}
	c.around.start()
	c.wg.Go(c.followCatalog)
	switch cluster, founding := book.Cluster(), book.founding(); {
	case founding:
		return c.found(ctx, cluster)
	case cluster != "":
		// Old members could form a majority among themselves, so look for a recovered cluster
		// before serving.
		var survey sync.WaitGroup
		survey.Go(func() { c.surveyPeers(ctx) })
		err := c.rejoin(ctx)
		survey.Wait()
		return cmp.Or(c.Err(), err)
	}
	if c.cfg.Found {
		others, err := c.askToFound(ctx)
		if err != nil {
			return err
		}
		if !others {
			return c.found(ctx, "")
		}
	}
	index, err := c.register(ctx)
	if err != nil {
		return err
	}
	if err := c.openMetadata(ctx, false); err != nil {
		return err
	}
	return c.arrive(ctx, index)
}

// rejoin resumes this broker's membership after a restart.
func (c *Cluster) rejoin(ctx context.Context) error {
	if err := c.openMetadata(ctx, false); err != nil {
		return err
	}
	if st := c.meta.Load().State(); st.Last == 0 && !st.Rebuilding && c.cfg.Book.settled() {
		return refuse(CodeDamaged, "this broker was in cluster %s, but its metadata group state is missing: "+
			"restore the data directory from a backup, or delete the whole directory to rejoin as a new instance", c.cfg.Book.Cluster())
	}
	if c.cfg.Book.Recovering() {
		if err := c.recoverCatalog(ctx); err != nil {
			return err
		}
	}
	index, err := c.register(ctx)
	if err != nil {
		return err
	}
	return c.arrive(ctx, index)
}

// catchUpCatalog waits until the local catalog has reached index and is verified, then marks the broker as
// joined.
func (c *Cluster) arrive(ctx context.Context, index uint64) error {
	say := time.NewTicker(sayAfter)
	defer say.Stop()
	for {
		at, more := c.machine.progress()
		if at >= index {
			if err := c.awaitVerifiedCatalog(ctx); err != nil {
				return err
			}
			return c.cfg.Book.settle()
		}
		select {
		case <-more:
		case <-say.C:
			c.cfg.Log.Info("waiting for the catalog", "index", at, "wanted", index)
		case <-ctx.Done():
			return fmt.Errorf("wait for the catalog (have %d of %d): %w", at, index, context.Cause(ctx))
		}
	}
}

func (c *Cluster) openMetadata(ctx context.Context, bootstrap bool) error {
	cfg := quorum.GroupConfig{Machine: c.machine, OnLeader: c.metadataLed, OnDiverged: c.metadataDiverged, ForceSoleVoter: c.cfg.Book.Recovering()}
	if bootstrap {
		cfg.Bootstrap = []quorum.Server{c.cfg.Self}
	}
	g, err := c.cfg.Node.Open(ctx, catalog.MetadataGroup, cfg)
	if err != nil {
		return fmt.Errorf("open metadata group: %w", err)
	}
	c.meta.Store(g)
	c.replicas.adopt(catalog.MetadataGroup, g, cfg.Machine)
	c.learnLeaders()
	return nil
}

// onMetadataLeadership is called when this broker gains or loses the leadership of the metadata group.
func (c *Cluster) metadataLed(l quorum.Leadership) {
	c.cfg.Log.Info("metadata group leadership changed", "leading", l.Leading, "term", l.Term)
	c.led(catalog.MetadataGroup)
	c.placementController.wake.now()
}

// discoverCluster reports whether a cluster already exists. It returns when one join address belongs to a
// cluster, or when all have confirmed that they belong to none. An unreachable address could be a member, so
// it is retried until it responds.
func (c *Cluster) askToFound(ctx context.Context) (others bool, err error) {
	missing := slices.Clone(c.cfg.Join)
	said, began := time.Time{}, time.Now()
	for {
		var waiting []string
		for _, addr := range missing {
			a, err := c.hello(ctx, addr)
			switch {
			case err != nil:
				waiting = append(waiting, fmt.Sprintf("%s: %v", addr, err))
				continue
			case a.Cluster != "":
				c.cfg.Log.Info("discovered an existing cluster", "cluster", a.Cluster, "broker", a.Node)
				return true, nil
			case a.Founds && a.Node != c.cfg.Self.Node && a.Node < c.cfg.Self.Node:
				waiting = append(waiting, fmt.Sprintf("%s: broker %s is also configured to bootstrap the cluster and takes precedence", addr, a.Node))
			}
		}
		if len(waiting) == 0 {
			return false, nil
		}
		if time.Since(said) > sayAfter {
			said = time.Now()
			c.cfg.Log.Info("checking for an existing cluster", "waiting", strings.Join(waiting, "; "))
		}
		if err := sleepFor(ctx, c.retrySince(began)); err != nil {
			return false, fmt.Errorf("bootstrap cluster: not all peers have confirmed that no cluster exists: %s: %w", strings.Join(waiting, "; "), err)
		}
	}
}

func (c *Cluster) hello(ctx context.Context, addr string) (helloAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timings.Call)
	defer cancel()
	var a helloAnswer
	err := c.cfg.Peer.CallAddr(ctx, addr, methodHello, struct{}{}, &a)
	return a, err
}

// waitRetry sleeps for about Timings.Retry.
func (c *Cluster) pause(ctx context.Context) error {
	return sleepFor(ctx, jittered(c.cfg.Timings.Retry))
}

// retrySince returns an interval that grows to Timings.Retry with the time already waited. Brokers that start together
// usually wait for each other only briefly.
func (c *Cluster) retrySince(began time.Time) time.Duration {
	return jittered(min(c.cfg.Timings.Retry/20+time.Since(began)/4, c.cfg.Timings.Retry))
}

func sleepFor(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// bootstrap creates a cluster with this broker as its only member. If cluster is not empty, it resumes the
// interrupted bootstrap of that cluster.
func (c *Cluster) found(ctx context.Context, cluster string) error {
	if cluster == "" {
		var b [16]byte
		_, _ = rand.Read(b[:]) // never fails
		cluster = hex.EncodeToString(b[:])
		if err := c.cfg.Book.enter(cluster, c.cfg.Self, true); err != nil {
			return err
		}
	}
	if err := c.finalizeFounded(); err != nil {
		return err
	}
	if err := c.openMetadata(ctx, true); err != nil {
		return err
	}
	single := c.cfg.Import
	if single == nil {
		single = catalog.New()
	}
	commands, err := catalog.Founding(catalog.FoundCluster{Cluster: cluster, Settings: c.cfg.Settings, Founder: c.cfg.Broker}, single)
	if err != nil {
		return err
	}
	if v := c.cfg.Capabilities.Finalized(); v > capability.Implicit {
		commands = slices.Insert(commands, 1, catalog.Command(catalog.Finalize{Version: int(v)}))
	}
	for _, cmd := range commands {
		r, err := c.insist(ctx, cmd)
		if err == nil {
			err = r.Err
		}
		if err != nil {
			return fmt.Errorf("bootstrap cluster %s: %w", cluster, err)
		}
	}
	c.cfg.Log.Info("bootstrapped a cluster", "cluster", cluster, "broker", c.cfg.Self.String())
	return c.cfg.Book.settle()
}

// proposeWithRetry retries a proposal until it has a result, fails permanently or ctx ends.
func (c *Cluster) insist(ctx context.Context, cmd catalog.Command) (catalog.Result, error) {
	for {
		try, cancel := context.WithTimeout(ctx, c.cfg.Timings.Propose)
		r, err := c.Propose(try, cmd)
		cancel()
		if err == nil || final(err) || ctx.Err() != nil {
			return r, err
		}
		c.cfg.Log.Info("waiting for the metadata group", "error", err)
		if err := c.pause(ctx); err != nil {
			return catalog.Result{}, err
		}
	}
}

// followCatalog updates the book, the peer monitor, the leader table and the finalized version after each
// catalog change.
func (c *Cluster) followCatalog() {
	for {
		changed := c.Changed()
		if st := c.State(); st.Cluster() != "" {
			if err := c.cfg.Book.record(positions(st)); err != nil {
				c.cfg.Log.Error("failed to save peer addresses", "error", err)
			}
			c.around.follow()
			c.learnLeaders()
			c.learnFinalized()
		}
		select {
		case <-changed:
		case <-c.ctx.Done():
			return
		}
	}
}

func positions(st *catalog.State) map[string]position {
	out := make(map[string]position)
	for _, b := range st.Brokers() {
		out[b.NodeID] = position{Instance: b.Instance, Peer: b.Peer}
	}
	return out
}
