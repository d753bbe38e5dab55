package broker

import (
	"context"
	"log/slog"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/ops/adminapi"
	"felix.dev/felix/internal/rules/revocation"
)

// openRevocations creates the admin API's view of the revocation lists in a catalog.
func (b *Broker) openRevocations(store adminapi.RevocationStore) {
	b.revocations = &adminapi.Revocations{
		Store: store, Capabilities: b.capabilities, Clock: b.clock, Loading: func() bool { return !b.streamsLoaded.Load() },
		Peers: b.api.Peers, Relays: b.unconfirmedRelays, ServiceAccountsByOIDC: b.oidc != nil && b.kubernetes == nil,
	}
}

// unconfirmedRelays implements adminapi.Revocations.Relays.
func (b *Broker) unconfirmedRelays(context.Context, string) []admin.Unconfirmed { return nil }

// watchRevocation implements auth.Config.WatchRevocation.
func (b *Broker) watchRevocation(p *auth.Principal, issued time.Time) func() bool {
	if issued.After(p.Expires) { // an issuer that writes milliseconds would place its tokens beyond every cutoff
		issued = time.Time{}
	}
	return revocation.Watch(b.mode, p.Tenant, p.Subject, issued)
}

// expireRevocations ends the revocations whose time has passed. Only one broker of a cluster does so.
func (b *Broker) expireRevocations(ctx context.Context) {
	if !b.leadsMetadata() {
		return
	}
	limited, cancel := context.WithTimeout(ctx, backend.OperationTimeout)
	defer cancel()
	if err := b.revocations.Expire(limited); err != nil && ctx.Err() == nil {
		b.log.Warn("failed to end expired revocations; retrying", slog.Any("error", err))
	}
}

// unrevokedTokens rejects revoked tokens. It wraps every other verifier, so that no cache or token type can bypass it.
type unrevokedTokens struct{ next auth.TokenVerifier }

// Verify implements auth.TokenVerifier.
func (u unrevokedTokens) Verify(ctx context.Context, tenant, token string) (*auth.Principal, error) {
	return u.check(u.next.Verify(ctx, tenant, token))
}

// VerifyBearer implements auth.TokenVerifier.
func (u unrevokedTokens) VerifyBearer(ctx context.Context, token string) (*auth.Principal, error) {
	return u.check(u.next.VerifyBearer(ctx, token))
}

func (unrevokedTokens) check(p *auth.Principal, err error) (*auth.Principal, error) {
	if err == nil && p.Ended() == auth.ReasonRevoked {
		return nil, &auth.Error{Reason: auth.ReasonRevoked}
	}
	return p, err
}
