package broker

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"strings"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/access/downstream"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/ops/adminapi"
	"felix.dev/felix/broker/quorum"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/base/audit"
	"felix.dev/felix/internal/rules/revocation"
)

const (
	// firstListTimeout is how long a token waits on a relay for the tenant's first list. It is below the 3 s that the
	// Go client waits for a broker, so that the client receives the error.
	firstListTimeout = 2 * time.Second
	// isolationTime is the age of its catalog at which a cluster member sends polling relays to another broker.
	isolationTime = 1500 * time.Millisecond
)

// openRevocations creates the admin API's view of the revocation lists in a catalog.
func (b *Broker) openRevocations(store adminapi.RevocationStore) {
	instance := rand.Uint64() //nolint:gosec // not a secret
	b.downstream = &downstream.Tracker{Current: func(tenant string) downstream.Snapshot {
		age, list := b.revocationAge(), b.mode.RevocationList(tenant)
		return downstream.Snapshot{List: list, Source: list.Version(), Instance: instance, Age: age, Isolated: age >= isolationTime}
	}}
	b.revocations = &adminapi.Revocations{
		Store: store, Capabilities: b.capabilities, Clock: b.clock, Loading: func() bool { return !b.streamsLoaded.Load() },
		Peers: b.api.Peers, Relays: b.downstream.Confirm, ServiceAccountsByOIDC: b.oidc != nil && b.kubernetes == nil,
	}
}

// revocationAge returns the time since the oldest revocation list was known to be current.
func (b *Broker) revocationAge() (age time.Duration) {
	if b.relay != nil {
		age, _ = b.relay.upstream.Relay.RevocationStatus()
	} else if b.member != nil {
		age = b.member.catalogAge()
	}
	return age
}

// catalogAge returns the time since the last contact with the metadata leader, or 0 if there was none or m leads. A stuck
// replica still receives heartbeats, so its age starts when it got stuck.
func (m *member) catalogAge() (age time.Duration) {
	g, ok := m.cluster.Group(catalog.MetadataGroup)
	if !ok {
		return 0
	}
	l := g.Leadership()
	if !l.Leading && !l.LastContact.IsZero() {
		age = time.Since(l.LastContact)
	}
	if stuck, ok := errors.AsType[*quorum.StuckError](l.Stuck); ok {
		age = max(age, time.Since(stuck.Since))
	}
	return age
}

// watchRevocation implements auth.Config.WatchRevocation.
func (b *Broker) watchRevocation(p *auth.Principal, issued time.Time) func() bool {
	if issued.After(p.Expires) { // an issuer that writes milliseconds would place its tokens beyond every cutoff
		issued = time.Time{}
	}
	return revocation.Watch(b.mode, revocation.Token{Tenant: p.Tenant, Subject: p.Subject, Issued: issued, ID: p.TokenID, Session: p.SessionID})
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
type unrevokedTokens struct {
	next  auth.TokenVerifier
	relay *relayMode // nil on a broker
}

// Verify implements auth.TokenVerifier.
func (u unrevokedTokens) Verify(ctx context.Context, tenant, token string) (*auth.Principal, error) {
	p, err := u.next.Verify(ctx, tenant, token)
	return u.check(ctx, token, p, err)
}

// VerifyBearer implements auth.TokenVerifier.
func (u unrevokedTokens) VerifyBearer(ctx context.Context, token string) (*auth.Principal, error) {
	p, err := u.next.VerifyBearer(ctx, token)
	return u.check(ctx, token, p, err)
}

func (u unrevokedTokens) check(ctx context.Context, token string, p *auth.Principal, err error) (*auth.Principal, error) {
	if err != nil {
		return nil, explainScheme(token, err)
	}
	if u.relay != nil && !p.Judged() {
		if err := u.relay.awaitFirstList(ctx, p.Tenant, token); err != nil {
			return nil, &auth.UndecidedError{What: "token", RetryAfter: time.Second, Err: err}
		}
	}
	if p.Ended() == auth.ReasonRevoked {
		return nil, &auth.Error{Reason: auth.ReasonRevoked, Err: &audit.CallerError{Subject: p.Subject, Tenant: p.Tenant}}
	}
	return p, nil
}

// explainScheme replaces the hint of a rejected token that still has the scheme of an Authorization header.
func explainScheme(token string, err error) error {
	rejection, ok := errors.AsType[*auth.Error](err)
	if scheme, _, _ := strings.Cut(token, " "); !ok || !strings.EqualFold(scheme, "Bearer") {
		return err
	}
	return &auth.Error{Reason: rejection.Reason, Err: rejection.Err, Hint: `the token begins with "Bearer "; pass it without that prefix`}
}

// adminAuthorizer returns the authorizer of the admin API.
func (b *Broker) adminAuthorizer(v *auth.Verifier) admin.Authorizer {
	tokens := b.tokenVerifier(v)
	checked := admin.TokenAuthorizer{Verifier: tokens, SystemTenant: b.cfg.Auth.SystemTenant}
	if b.relay == nil {
		return checked
	}
	return relayAuthorizer{checked, admin.TokenAuthorizer{Verifier: tokens.next, SystemTenant: checked.SystemTenant}}
}

// relayAuthorizer lets a token read a relay's status before the tenant's first list arrives, because the status explains
// why the upstream is unreachable.
type relayAuthorizer struct{ checked, unchecked admin.TokenAuthorizer }

// Authorize implements admin.Authorizer.
func (a relayAuthorizer) Authorize(ctx context.Context, token string) (admin.Principal, error) {
	p, err := a.checked.Authorize(ctx, token)
	if _, awaitsList := errors.AsType[*stream.Error](err); !awaitsList {
		return p, err
	}
	p, _ = a.unchecked.Authorize(ctx, token) // after an error, p is nil
	if viewer, ok := p.(clusterViewer); ok {
		return statusOnly{viewer, err}, nil
	}
	return nil, err
}

type clusterViewer interface {
	ID() string
	AllowsCluster(ctx context.Context, change bool) (bool, error)
}

// statusOnly is an admin.Principal for which every permission except viewing the cluster is undecided.
type statusOnly struct {
	clusterViewer

	undecided error
}

// Allows implements admin.Principal.
func (s statusOnly) Allows(context.Context, auth.Action, admin.Name) (bool, error) {
	return false, s.undecided
}

// AllowsCluster reports whether the principal may view the cluster, unless change is set.
func (s statusOnly) AllowsCluster(ctx context.Context, change bool) (bool, error) {
	if change {
		return false, s.undecided
	}
	return s.clusterViewer.AllowsCluster(ctx, false)
}
