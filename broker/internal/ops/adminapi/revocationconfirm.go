package adminapi

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
)

const (
	methodConfirmRevocations = "revocations.confirm"
	// relayConfirmTimeout is how long a broker waits for its catalog and its relays. peerConfirmTimeout adds the round trip.
	relayConfirmTimeout, peerConfirmTimeout = 5 * time.Second, 6 * time.Second
)

// confirmRequest asks a broker to apply the catalog up to Index, and to return its relays that lack the tenant's list.
type confirmRequest struct {
	Tenant string `json:"tenant"`
	Index  uint64 `json:"index"`
}

// Register installs the handler through which peers request confirmations.
func (r *Revocations) Register() {
	r.Peers.Transport.HandleCall(methodConfirmRevocations, func(ctx context.Context, _ string, body json.RawMessage) (any, error) {
		var req confirmRequest
		if err := json.Unmarshal(body, &req); err != nil {
			return nil, fmt.Errorf("broker: decode the request to confirm revocations: %w", err)
		}
		ctx, cancel := context.WithTimeout(ctx, relayConfirmTimeout)
		defer cancel()
		for {
			changed := r.Peers.Cluster.Changed()
			if r.Store.State().Version() >= req.Index {
				return r.Relays(ctx, req.Tenant), nil
			}
			select {
			case <-changed:
			case <-ctx.Done():
				return nil, fmt.Errorf("its catalog is behind: %w", ctx.Err())
			}
		}
	})
}

// confirm returns the brokers and relays that do not confirm in time that they have the tenant's list in st.
func (r *Revocations) confirm(ctx context.Context, st *catalog.State, tenant string) []admin.Unconfirmed {
	ctx, cancel := context.WithTimeout(ctx, peerConfirmTimeout)
	defer cancel()
	brokers := st.Brokers()
	results := make([][]admin.Unconfirmed, len(brokers)+1)
	var calls sync.WaitGroup
	for i := range brokers {
		if node := brokers[i].NodeID; node != r.Peers.Node {
			calls.Go(func() {
				if err := r.Peers.Transport.Call(ctx, node, methodConfirmRevocations, confirmRequest{tenant, st.Version()}, &results[i]); err != nil {
					results[i] = []admin.Unconfirmed{{Kind: "broker", Name: node, Reason: err.Error()}}
				}
			})
		}
	}
	local, stop := context.WithTimeout(ctx, relayConfirmTimeout)
	defer stop()
	results[len(brokers)] = r.Relays(local, tenant)
	calls.Wait()
	all := slices.Concat(results...)
	order := func(a, b admin.Unconfirmed) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
	}
	slices.SortStableFunc(all, order)
	return slices.CompactFunc(all, func(a, b admin.Unconfirmed) bool { return order(a, b) == 0 })
}
