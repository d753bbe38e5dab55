package admin

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/internal/base/audit"
)

// TokenAuthorizer implements Authorizer with an auth.TokenVerifier.
type TokenAuthorizer struct {
	// Verifier verifies the tokens. An auth.Verifier should accept the audiences auth.AudienceBroker and
	// auth.AudienceControlPlane.
	Verifier auth.TokenVerifier
	// SystemTenant, if set, is a tenant whose tokens may have permissions on the streams of any tenant. It is intended
	// for administrators.
	SystemTenant string
}

// Authorize verifies a bearer token and returns its principal. The token itself determines the tenant.
func (a TokenAuthorizer) Authorize(ctx context.Context, token string) (Principal, error) {
	p, err := a.Verifier.VerifyBearer(ctx, token)
	if err != nil {
		return nil, err
	}
	return tokenPrincipal{principal: p, isSystemTenant: a.SystemTenant != "" && p.Tenant == a.SystemTenant}, nil
}

type tokenPrincipal struct {
	principal      *auth.Principal
	isSystemTenant bool
}

// ID returns "tenant/subject", or only the subject if the token has no tenant.
func (t tokenPrincipal) ID() string {
	if t.principal.Tenant == "" {
		return t.principal.Subject
	}
	return t.principal.Tenant + "/" + t.principal.Subject
}

// Allows reports whether the token grants action on the stream. A token of the system tenant may name any tenant, and
// other tokens only their own. If the principal has an external authorizer (auth.Judge), that authorizer decides.
func (t tokenPrincipal) Allows(ctx context.Context, action auth.Action, s Name) (bool, error) {
	action = actionOn(s, action)
	if t.isSystemTenant && s.IsCache() {
		return t.principal.Allows(action, "cache:"+s.CacheName().String()), nil
	}
	if t.isSystemTenant {
		return t.principal.Allows(action, auth.StreamResource(s.Tenant, s.Namespace, s.Stream)), nil
	}
	d, err := t.principal.Decide(ctx, action, s.authStream())
	return d.Allowed, err
}

// AllowsEach returns the result of Allows for each name. It queries an external authorizer in batches.
func (t tokenPrincipal) AllowsEach(ctx context.Context, action auth.Action, names []Name) ([]bool, error) {
	if !t.principal.Judged() {
		return allowsOneByOne(ctx, t, action, names)
	}
	byAction := make(map[auth.Action][]int) // indexes into names; streams and caches need different actions
	for i, n := range names {
		byAction[actionOn(n, action)] = append(byAction[actionOn(n, action)], i)
	}
	granted := make([]bool, len(names))
	for action, indexes := range byAction {
		all := make([]auth.Stream, len(indexes))
		for j, i := range indexes {
			all[j] = names[i].authStream()
		}
		allowed, err := t.principal.DecideEach(ctx, action, all)
		if err != nil {
			return nil, err
		}
		for j, i := range indexes {
			granted[i] = allowed[j]
		}
	}
	return granted, nil
}

func (n Name) authStream() auth.Stream {
	return auth.Stream{Tenant: n.Tenant, Namespace: n.Namespace, Name: n.CatalogName().Base()}
}

// authenticated returns a handler that calls next if the request has a certificate that permits it, or a valid token.
func (s *Server) authenticated(next func(http.ResponseWriter, *http.Request, Principal) error) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		serve := func(p Principal) error {
			auditOf(r.Context()).setCaller(p)
			return next(w, r, p)
		}
		token, ok := bearerToken(r)
		if hasCertificate(r, OperatorURI) {
			return serve(certificatePrincipal(OperatorURI))
		}
		switch mirror, starting := hasCertificate(r, mirrorURI), s.requireCompleteRevocations(r); {
		case starting != nil:
			return starting
		case mirror && s.mirrorRevoked(r):
			auditOf(r.Context()).Subject = mirrorURI
			return rejected(auth.ReasonRevoked, "certificate")
		case mirror && isMirrorRequest(r):
			return serve(certificatePrincipal(mirrorURI))
		case mirror && !ok:
			return &Error{Code: CodeForbidden, Retry: RetryFatal, Message: "a mirror's certificate permits only reading and demoting streams"}
		case !ok:
			return unauthenticated("a bearer token is required")
		}
		if err := s.checkTokenClient(w, r); err != nil {
			return err
		}
		p, err := s.cfg.Authorizer.Authorize(r.Context(), token)
		if err != nil {
			if caller, ok := errors.AsType[*audit.CallerError](err); ok {
				line := auditOf(r.Context())
				line.Subject, line.Tenant = caller.Subject, caller.Tenant
			}
			if refused, ok := errors.AsType[*auth.Error](err); ok {
				e := rejected(refused.Reason, "token")
				e.Message = refused.WithHint(e.Message)
				return e
			}
			return err
		}
		if t, ok := p.(tokenPrincipal); ok {
			r.Body = revocableBody{r.Body, t.principal}
		}
		return serve(p)
	}
}

// revocableBody fails once the request's token is revoked. Otherwise a caller could start any change before its
// revocation, and delay the body until the read timeout.
type revocableBody struct {
	io.ReadCloser

	principal *auth.Principal
}

// Read implements io.Reader.
func (b revocableBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if b.principal.Ended() == auth.ReasonRevoked {
		return 0, rejected(auth.ReasonRevoked, "token")
	}
	return n, err
}

// bearerToken returns the token of a request with exactly one Authorization header.
func bearerToken(r *http.Request) (string, bool) {
	values := r.Header.Values("Authorization")
	if len(values) != 1 {
		return "", false
	}
	scheme, token, ok := strings.Cut(values[0], " ")
	token = strings.TrimSpace(token)
	return token, ok && strings.EqualFold(scheme, "Bearer") && token != ""
}

func unauthenticated(message string) *Error {
	return &Error{Status: http.StatusUnauthorized, Code: CodeUnauthenticated, Message: message, Retry: RetryFatal}
}

// rejected returns the error for an invalid token or certificate.
func rejected(reason auth.Reason, credential string) *Error {
	e := unauthenticated(credential + " rejected: " + string(reason))
	if reason == auth.ReasonRevoked {
		e.Detail = &Detail{Reason: string(reason)}
	}
	return e
}

// viewActions are the actions that each allow viewing a stream's settings. StreamSubscribe is listed because a
// Principal need not know that it implies StreamRead.
var viewActions = []auth.Action{auth.StreamManage, auth.StreamRead, auth.StreamSubscribe}

// mayRead reports whether the caller may view a stream's settings.
func mayRead(ctx context.Context, p Principal, n Name) (bool, error) {
	for _, action := range viewActions {
		if granted, err := p.Allows(ctx, action, n); err != nil || granted {
			return granted, err
		}
	}
	return ownsBrokers(ctx, p)
}

// batchPrincipal is a Principal that can authorize many streams more efficiently in one call.
type batchPrincipal interface {
	AllowsEach(ctx context.Context, action auth.Action, names []Name) ([]bool, error)
}

func allowsEach(ctx context.Context, p Principal, action auth.Action, names []Name) ([]bool, error) {
	if m, ok := p.(batchPrincipal); ok {
		return m.AllowsEach(ctx, action, names)
	}
	return allowsOneByOne(ctx, p, action, names)
}

func allowsOneByOne(ctx context.Context, p Principal, action auth.Action, names []Name) ([]bool, error) {
	granted := make([]bool, len(names))
	for i, n := range names {
		var err error
		if granted[i], err = p.Allows(ctx, action, n); err != nil {
			return nil, err
		}
	}
	return granted, nil
}

// mayReadEach returns the result of mayRead for each name. If one action has too many streams to check, another action
// may still be granted on all of them.
func mayReadEach(ctx context.Context, p Principal, names []Name) ([]bool, error) {
	owner, ownerErr := ownsBrokers(ctx, p)
	if owner {
		return slices.Repeat([]bool{true}, len(names)), nil
	}
	granted := make([]bool, len(names))
	var tooMany error
	for _, action := range viewActions {
		var rest []Name
		for i, ok := range granted {
			if !ok {
				rest = append(rest, names[i])
			}
		}
		allowed, err := allowsEach(ctx, p, action, rest)
		if errors.Is(err, auth.ErrTooManyStreams) {
			tooMany = err
			continue
		} else if err != nil {
			return nil, err
		}
		for i := range granted {
			if !granted[i] {
				granted[i], allowed = allowed[0], allowed[1:]
			}
		}
	}
	if err := cmp.Or(ownerErr, tooMany); err != nil && slices.Contains(granted, false) {
		return nil, err
	}
	return granted, nil
}

func forbidden(actions string, n Name) *Error {
	for action := range cacheActions {
		actions = strings.ReplaceAll(actions, string(action), string(actionOn(n, action)))
	}
	return &Error{
		Status: http.StatusForbidden, Code: CodeForbidden, Retry: RetryFatal,
		Message: "requires permission " + actions + " on " + n.CatalogName().Describe(),
	}
}

func requireManage(ctx context.Context, p Principal, n Name) error {
	return requireAll(ctx, p, n, auth.StreamManage)
}

// requireSetOwner checks the permission to set a stream's owner. Kubernetes permissions are checked on the owner, so
// setting the owner controls who may publish and subscribe. Permission to manage the stream is therefore not
// sufficient.
func requireSetOwner(ctx context.Context, p Principal) error {
	return requireClusterChange(ctx, p, "setting a stream's owner")
}

func requireClusterChange(ctx context.Context, p Principal, action string) error {
	if cp, ok := p.(clusterPrincipal); ok {
		if granted, err := cp.AllowsCluster(ctx, true); err != nil || granted {
			return err
		}
	}
	return &Error{
		Status: http.StatusForbidden, Code: CodeForbidden, Retry: RetryFatal,
		Message: action + " requires permission to change the cluster",
	}
}
