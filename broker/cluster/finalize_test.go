package cluster

import (
	"errors"
	"testing"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/internal/testkit"
)

func TestOlderBrokerDoesNotLowerTheFinalizedVersion(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newTestCluster(t).newBroker("a").mustStart(withBootstrap).cluster
		old := catalog.Broker{NodeID: "b", Instance: "1", Peer: c.cfg.Broker.Peer}
		testkit.Must(t, resultError(c.Propose(t.Context(), catalog.RegisterBroker{Broker: old})))
		c.peers.recordReport(&report{Node: "b", Instance: "1", Supported: capability.Baseline})
		if stored := c.cfg.Book.current(); !c.Enabled(catalog.Knows()) || stored.Finalized != capability.Latest || stored.Version == bookVersion {
			t.Errorf("finalized at %d, stored %+v", c.cfg.Capabilities.Finalized(), stored)
		}
		_, err := c.admitBroker(t.Context(), joinRequest{Protocol: protocolVersion, Broker: old, Supported: capability.Baseline})
		if !errors.Is(err, &Error{Code: CodeVersion}) || !isPermanent(err) {
			t.Errorf("join of an older broker: %v", err)
		}
	})
}
