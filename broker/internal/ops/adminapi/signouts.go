package adminapi

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/internal/rules/revocation"
)

// SignOut implements admin.Config.SignOuts.
func (r *Revocations) SignOut(ctx context.Context, req admin.SignOutRequest) (result admin.SignOutResult, err error) {
	switch {
	case req.Expires.IsZero():
		return result, invalidRevocation("expires is required: pass the time at which the last of the tokens expires")
	case strings.HasPrefix(req.Subject, serviceAccountPrefix) && !r.ServiceAccountsByOIDC:
		return result, errServiceAccount()
	}
	if err := r.checkSubjectCapacity(req); err != nil {
		return result, err
	}
	// An expired token is stored too, because auth.keep_expired_sessions lets its sessions continue.
	now := r.Clock.Now()
	entry := revocation.SignOut{
		Subject: req.Subject, ID: req.ID, RevokedAt: now, Expires: slices.MaxFunc([]time.Time{req.Expires, now}, time.Time.Compare),
	}
	if err := r.mergeSignOuts(ctx, catalog.MergeSignOuts{Tenant: req.Tenant, Entries: []revocation.SignOut{entry}}); err != nil {
		return result, err
	}
	st, err := r.Catalog(ctx)
	if err != nil {
		return result, errStoredButUnconfirmed()
	}
	if stored := st.Revocations(req.Tenant).SignOuts().Get(req.Subject, req.ID); stored != nil {
		entry = *stored
	}
	result.SignOut = admin.SignOut{Tenant: req.Tenant, Subject: entry.Subject, ID: entry.ID, Expires: entry.Expires, RevokedAt: entry.RevokedAt}
	result.Unconfirmed = r.confirm(ctx, st, req.Tenant, appliesSignOuts)
	return result, nil
}

// checkSubjectCapacity returns an error if a sign-out would exceed the limit of its subject. Concurrent requests can
// exceed that limit by their number.
func (r *Revocations) checkSubjectCapacity(req admin.SignOutRequest) error {
	if r.Loading() {
		return errLoading()
	}
	stored := r.Store.State().Revocations(req.Tenant).SignOuts()
	if len(stored.Of(req.Subject)) < revocation.MaxSignOutsPerSubject || stored.Get(req.Subject, req.ID) != nil {
		return nil
	}
	return &admin.Error{Code: admin.CodeLimitExceeded, Retry: admin.RetryFatal, Message: fmt.Sprintf(
		"subject %.100q would have more than %d sign-outs, so the token stays valid until it expires: revoke the subject to end it now",
		req.Subject, revocation.MaxSignOutsPerSubject)}
}

// MergeSignOuts implements admin.Config.SignOuts.
func (r *Revocations) MergeSignOuts(ctx context.Context, tenant string, copied []admin.SignOut) error {
	cmd := catalog.MergeSignOuts{Tenant: tenant}
	for _, e := range copied {
		cmd.Entries = append(cmd.Entries, revocation.SignOut{Subject: e.Subject, ID: e.ID, Expires: e.Expires, RevokedAt: e.RevokedAt})
	}
	if err := cmd.Validate(); err != nil {
		return invalidRevocation(err.Error())
	}
	cmd.Entries = slices.DeleteFunc(cmd.Entries, func(e revocation.SignOut) bool { return e.Ended(r.Clock) })
	if len(cmd.Entries) == 0 {
		return nil
	}
	return r.mergeSignOuts(ctx, cmd)
}

func (r *Revocations) mergeSignOuts(ctx context.Context, all catalog.MergeSignOuts) error {
	if err := all.Validate(); err != nil {
		return invalidRevocation(err.Error())
	}
	if r.Loading() {
		return errLoading()
	}
	for _, cmd := range all.Split() {
		if err := r.Store.MergeSignOuts(ctx, cmd); err != nil {
			return adminError(err)
		}
	}
	return nil
}

// expireSignOuts removes the sign-outs whose tokens no broker accepts any more.
func (r *Revocations) expireSignOuts(ctx context.Context) error {
	for tenant, list := range r.Store.State().RevocationLists() {
		through, ok := list.SignOuts().Expirable(r.Clock)
		if !ok {
			continue
		}
		if err := r.Store.MergeSignOuts(ctx, catalog.MergeSignOuts{Tenant: tenant, ExpiredThrough: through}); err != nil {
			return adminError(err)
		}
	}
	return nil
}
