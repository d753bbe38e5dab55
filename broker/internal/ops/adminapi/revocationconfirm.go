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
	"felix.dev/felix/broker/internal/access/downstream"
	"felix.dev/felix/internal/rules/revocation"
)

const (
	methodConfirmRevocations = "revocations.confirm"
	// relayConfirmTimeout is how long a broker waits for its catalog and its relays. peerConfirmTimeout adds the round trip.
	relayConfirmTimeout, peerConfirmTimeout = 5 * time.Second, 6 * time.Second
)

// confirmRequest asks a broker to apply the catalog up to Index, and to report whether its relays have the tenant's list.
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

func appliesRevocations(r revocation.RelayReport) bool { return r.State == downstream.Confirmed }

func appliesSignOuts(r revocation.RelayReport) bool { return appliesRevocations(r) && r.SignOuts }

// confirm returns the brokers and relays that do not confirm in time that they have the tenant's list in st.
func (r *Revocations) confirm(ctx context.Context, st *catalog.State, tenant string, applies func(revocation.RelayReport) bool) []admin.Unconfirmed {
	ctx, cancel := context.WithTimeout(ctx, peerConfirmTimeout)
	defer cancel()
	brokers := st.Brokers()
	relays, failures := make([][]revocation.RelayReport, len(brokers)+1), make([]error, len(brokers))
	var calls sync.WaitGroup
	for i := range brokers {
		if node := brokers[i].NodeID; node != r.Peers.Node {
			calls.Go(func() {
				failures[i] = r.Peers.Transport.Call(ctx, node, methodConfirmRevocations, confirmRequest{tenant, st.Version()}, &relays[i])
			})
		}
	}
	local, stop := context.WithTimeout(ctx, relayConfirmTimeout)
	defer stop()
	relays[len(brokers)] = r.Relays(local, tenant)
	calls.Wait()
	var all []admin.Unconfirmed
	for i, err := range failures {
		if err != nil {
			all = append(all, admin.Unconfirmed{Kind: "broker", Name: brokers[i].NodeID, Reason: err.Error()})
		}
	}
	allResponded := len(all) == 0
	for _, relay := range downstream.Combine(slices.Concat(relays...)) { // a relay polls only one of its brokers
		if !applies(relay) {
			all = append(all, unconfirmedRelay(relay, allResponded))
		}
	}
	slices.SortStableFunc(all, func(a, b admin.Unconfirmed) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
	})
	return all
}

// unconfirmedRelay explains a relay's state. Unless all brokers have responded, a silent relay may poll one of the others.
func unconfirmedRelay(r revocation.RelayReport, allResponded bool) admin.Unconfirmed {
	reason, ignores := "did not confirm in time", true
	switch r.State {
	case downstream.Confirmed:
		reason = "ignores sign-outs; upgrade it and the relays above it to 0.6.0 or later"
	case downstream.Omitted:
		return admin.Unconfirmed{Kind: "relay", Name: "(others)", Reason: "too many relays are connected to check them all"}
	case downstream.Denied:
		reason = "may not fetch the list; give it a valid upstream token that can read every stream of the tenant"
	case downstream.Silent:
		reason = "does not fetch the list; upgrade it, and allow its upstream token to read every stream of the tenant"
		ignores = allResponded
	default:
		ignores = false
	}
	return admin.Unconfirmed{Kind: "relay", Name: cmp.Or(r.ID, r.Host), Reason: "the relay at " + r.Host + " " + reason, Ignores: ignores}
}
