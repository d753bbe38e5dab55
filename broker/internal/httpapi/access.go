package httpapi

import (
	"context"
	"net/http"
	"strings"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

const (
	tokenParam  = "access_token"
	tokenCookie = "felix_token"
)

type principalKey struct{}

// WithPrincipal marks a request as authenticated by other means than a token, such as a client certificate.
func WithPrincipal(ctx context.Context, p *auth.Principal) context.Context {
	return context.WithValue(ctx, principalKey{}, p)
}

// open authenticates and authorizes a request. abort must end ctx.
func (h *handler) open(ctx context.Context, abort context.CancelFunc, r *http.Request, action auth.Action) (Session, error) {
	a := &Access{Action: action, Remote: r.RemoteAddr, Abort: abort, Stream: stream.Name{
		Tenant: r.PathValue("tenant"), Namespace: r.PathValue("namespace"), Stream: r.PathValue("stream"),
	}}
	a.Principal, _ = r.Context().Value(principalKey{}).(*auth.Principal)
	if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		a.Token = strings.TrimSpace(token)
	} else if action == auth.StreamSubscribe && a.Principal == nil { // another site must not be able to publish with a cookie
		a.Token, a.SubscribeOnly = r.URL.Query().Get(tokenParam), true
		if cookie, err := r.Cookie(tokenCookie); err == nil && a.Token == "" {
			a.Token = cookie.Value
		}
	}
	if a.Token == "" && a.Principal == nil {
		return nil, newError(wire.CodeUnauthenticated, "", "the request has no token; send the header Authorization: Bearer TOKEN")
	}
	session, err := h.Open(ctx, a)
	if conn, ok := r.Context().Value(connKey{}).(*admittedConn); ok && err == nil {
		conn.authenticated.Store(true)
	}
	return session, err
}
