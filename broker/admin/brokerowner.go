package admin

import (
	"context"
	"net/http"

	"felix.dev/felix/broker/auth"
)

// ownsBrokers reports whether the caller has the verb manage on the FelixBroker, which allows viewing and deleting every
// stream and cache. A signed token needs permissions on the streams themselves.
func ownsBrokers(ctx context.Context, p Principal) (bool, error) {
	t, ok := p.(tokenPrincipal)
	if !ok {
		return false, nil
	}
	d, err := t.principal.DecideCluster(ctx, true)
	return d.Allowed, err
}

// requireDelete checks the permission to delete a stream or cache.
func requireDelete(ctx context.Context, p Principal, n Name) error {
	denied := requireManage(ctx, p, n)
	if denied == nil {
		return nil
	}
	if owner, err := ownsBrokers(ctx, p); err != nil || owner {
		auditOf(ctx).authorized = owner
		return err
	}
	return denied
}

// requireStorage checks that the brokers' owner lets the caller add a stream or cache.
func requireStorage(ctx context.Context, p Principal, n Name) error {
	t, ok := p.(tokenPrincipal)
	if !ok {
		return nil
	}
	denial, err := t.principal.DecideStorage(ctx, actionOn(n, auth.StreamManage), n.authStream())
	if denial != "" {
		return &Error{Status: http.StatusForbidden, Code: CodeForbidden, Retry: RetryFatal, Message: denial}
	}
	return err
}
