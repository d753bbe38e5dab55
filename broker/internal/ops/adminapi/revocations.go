package adminapi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/base/wallclock"
	"felix.dev/felix/internal/rules/revocation"
)

const (
	// issuerSkew is how far an issuer's clock may be ahead. The default cutoff is that far in the future.
	issuerSkew           = time.Minute
	serviceAccountPrefix = "system:serviceaccount:"
	// maxYearsAhead limits the dates of a copied entry, so that the next revocation of its subject can have a later date.
	maxYearsAhead = 100
)

// RevocationStore is the catalog of a standalone broker or a cluster.
type RevocationStore interface {
	State() *catalog.State
	// LatestState returns a catalog that includes every change committed before the call.
	LatestState(context.Context) (*catalog.State, error)
	MergeRevocations(context.Context, catalog.MergeRevocations) error
	MergeSignOuts(context.Context, catalog.MergeSignOuts) error
}

// Revocations implements admin.Config.Revocations.
type Revocations struct {
	Store        RevocationStore
	Capabilities *capability.Gate
	Clock        *wallclock.Clock
	// Loading reports whether the broker is still loading its catalog.
	Loading func() bool
	// Peers is nil on a standalone broker.
	Peers *Peers
	// Relays waits until the relays that are connected to this broker have the tenant's current list, or until ctx ends.
	// It returns the state of each.
	Relays func(ctx context.Context, tenant string) []revocation.RelayReport
	// ServiceAccountsByOIDC is set if the tokens of ServiceAccounts can only be OIDC tokens, which are revocable.
	ServiceAccountsByOIDC bool
}

// Rejects implements admin.Config.Revocations.
func (r *Revocations) Rejects(tenant, subject string, issued time.Time) bool {
	return r.Store.State().Revocations(tenant).Rejects(subject, issued)
}

// Incomplete implements admin.Config.Revocations.
func (r *Revocations) Incomplete() bool {
	return r.Loading() && r.Capabilities.Enabled(capability.Revocations)
}

// Catalog implements admin.Config.Revocations.
func (r *Revocations) Catalog(ctx context.Context) (*catalog.State, error) {
	if r.Loading() {
		return nil, errLoading()
	}
	st, err := r.Store.LatestState(ctx)
	return st, adminError(err)
}

// Revoke implements admin.Config.Revocations.
func (r *Revocations) Revoke(ctx context.Context, by revocation.Author, req admin.RevokeRequest) (admin.RevocationResult, error) {
	switch {
	case req.Keep < 0:
		return admin.RevocationResult{}, invalidRevocation("keep must not be negative")
	case strings.HasPrefix(req.Subject, serviceAccountPrefix) && !r.ServiceAccountsByOIDC:
		return admin.RevocationResult{}, errServiceAccount()
	}
	return r.change(ctx, by, req.Tenant, req.Subject, func(list *revocation.List, now time.Time) ([]revocation.Entry, error) {
		cutoff := req.Cutoff
		if cutoff.IsZero() { // the broker's time doubts a forward step of the host's clock, but an issuer's may not
			cutoff = slices.MaxFunc([]time.Time{now, r.Clock.Reading().Host}, time.Time.Compare).Add(issuerSkew)
		}
		return []revocation.Entry{list.Revoke(req.Tenant, req.Subject, cutoff, now, time.Duration(req.Keep))}, nil
	})
}

// Lift implements admin.Config.Revocations.
func (r *Revocations) Lift(ctx context.Context, by revocation.Author, req admin.LiftRequest) (admin.RevocationResult, error) {
	tenant, subject := req.Tenant, req.Subject
	return r.change(ctx, by, tenant, subject, func(list *revocation.List, now time.Time) ([]revocation.Entry, error) {
		switch e := list.Get(subject); {
		case e == nil:
			return nil, &admin.Error{
				Code: admin.CodeNotFound, Retry: admin.RetryFatal, Message: fmt.Sprintf("subject %.100q is not revoked in tenant %.128q", subject, tenant),
			}
		case e.Active():
			return []revocation.Entry{e.Lifted(now)}, nil
		}
		return nil, nil
	})
}

// change merges the entries that decide derives from the tenant's latest list, and waits for confirmations.
func (r *Revocations) change(ctx context.Context, by revocation.Author, tenant, subject string,
	decide func(*revocation.List, time.Time) ([]revocation.Entry, error),
) (result admin.RevocationResult, err error) {
	st, err := r.Catalog(ctx)
	if err != nil {
		return result, err
	}
	entries, err := decide(st.Revocations(tenant), r.Clock.Now())
	if err == nil {
		err = r.merge(ctx, by, entries)
	}
	if err != nil {
		return result, err
	}
	if st, err = r.Catalog(ctx); err != nil {
		return result, errStoredButUnconfirmed()
	}
	if e := st.Revocations(tenant).Get(subject); e != nil {
		result.Revocation = admin.Revocation(*e)
	}
	result.Unconfirmed = r.confirm(ctx, st, tenant, appliesRevocations)
	return result, nil
}

// Merge implements admin.Config.Revocations.
func (r *Revocations) Merge(ctx context.Context, by revocation.Author, copied []admin.Revocation) error {
	entries := make([]revocation.Entry, len(copied))
	for i := range copied {
		entries[i] = revocation.Entry(copied[i])
		if limit := r.Clock.Now().AddDate(maxYearsAhead, 0, 0); entries[i].RevokedAt.After(limit) || entries[i].ExpiredThrough.After(limit) {
			return invalidRevocation(fmt.Sprintf("the entry of subject %.100q is dated more than %d years ahead", entries[i].Subject, maxYearsAhead))
		}
		if marker, ok := entries[i].Expired(r.Clock); ok {
			entries[i] = marker // otherwise, an old backup would end sessions until the next call of Expire
		}
	}
	return r.merge(ctx, by, entries)
}

func (r *Revocations) merge(ctx context.Context, by revocation.Author, entries []revocation.Entry) error {
	if err := (catalog.MergeRevocations{Entries: entries}).Validate(); err != nil {
		return invalidRevocation(err.Error())
	}
	for _, cmd := range catalog.MergesOf(entries) {
		cmd.By = by
		if err := r.Store.MergeRevocations(ctx, cmd); err != nil {
			return adminError(err)
		}
	}
	return nil
}

// Expire ends the revocations whose time has passed by the clock that retention uses.
func (r *Revocations) Expire(ctx context.Context) error {
	var markers []revocation.Entry
	for _, list := range r.Store.State().RevocationLists() {
		markers = append(markers, list.Expired(r.Clock)...)
	}
	return errors.Join(r.merge(ctx, revocation.Author{}, markers), r.expireSignOuts(ctx))
}

func invalidRevocation(message string) error {
	return &admin.Error{Code: admin.CodeInvalidRequest, Retry: admin.RetryFatal, Message: message}
}

func errLoading() error {
	return unavailableError("the broker is starting and has not loaded its catalog yet")
}

func errServiceAccount() error {
	return invalidRevocation("Kubernetes decides the access of a ServiceAccount, so it cannot be revoked here: remove its RoleBindings, or delete the ServiceAccount")
}

func errStoredButUnconfirmed() error {
	return &admin.Error{Code: admin.CodeNoLeader, Retry: admin.RetryOutcomeUnknown, Message: "the change is stored, but could not be confirmed; repeat the request"}
}
