package kube

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"sync"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/client"
	"felix.dev/felix/controllers/desired"
)

// tokenLifetime is the lifetime of requested ServiceAccount tokens. It is the shortest that Kubernetes allows.
const tokenLifetime = 10 * time.Minute

// Identity is a set of credentials for the brokers. It is either a ServiceAccount, which RBAC restricts, or the operator's
// client certificate, which has all permissions.
type Identity struct {
	Name string // describes the identity in messages to the user

	roots       *x509.CertPool
	tokenSource func() (string, error) // returns a ServiceAccount token; nil for the operator's certificate
	cert        *tls.Certificate
}

// Identify returns the credentials of a ServiceAccount for a FelixBroker, or the operator's client certificate if
// account is empty.
func (a *API) Identify(ctx context.Context, b *v1alpha1.FelixBroker, account string) (*Identity, error) {
	if account == "" {
		return a.operatorIdentity(ctx, b)
	}
	bundle, err := a.ConfigMap(ctx, desired.CAName(b))
	if err != nil {
		return nil, err
	}
	roots, err := parseRoots([]byte(bundle.Data["ca.crt"]), "ConfigMap "+desired.CAName(b))
	if err != nil {
		return nil, err
	}
	t := &tokenCache{request: func() (string, error) { return a.requestToken(ctx, b, account) }}
	if _, err := t.get(); err != nil {
		return nil, err
	}
	return &Identity{Name: "ServiceAccount " + account, roots: roots, tokenSource: t.get}, nil
}

// Configure sets a client's trusted CAs and token. The identity must be a ServiceAccount.
func (i *Identity) Configure(cfg *client.Config) {
	cfg.RootCAs, cfg.TokenSource = i.roots, func(context.Context) (string, error) { return i.tokenSource() }
}

// requestToken requests a ServiceAccount token whose audience is this FelixBroker only.
func (a *API) requestToken(ctx context.Context, b *v1alpha1.FelixBroker, account string) (string, error) {
	seconds := int64(tokenLifetime / time.Second)
	t := target{resource: accounts, subresource: "token", name: account}
	request := &authenticationv1.TokenRequest{Spec: authenticationv1.TokenRequestSpec{
		Audiences: []string{desired.Audience(b)}, ExpirationSeconds: &seconds,
	}}
	var created authenticationv1.TokenRequest
	if err := a.create(ctx, t, account, request, &created); err != nil {
		return "", err
	}
	return created.Status.Token, nil
}

// tokenCache renews a token after half of its lifetime, because commands that watch or wait can outlast one token.
type tokenCache struct {
	request func() (string, error)

	mu       sync.Mutex // guards the fields below
	token    string
	issuedAt time.Time
}

func (t *tokenCache) get() (string, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.token != "" && time.Since(t.issuedAt) < tokenLifetime/2 {
		return t.token, nil
	}
	token, err := t.request()
	if IsTransient(err) && time.Since(t.issuedAt) < tokenLifetime {
		return t.token, nil
	}
	if err != nil {
		return "", err
	}
	t.token, t.issuedAt = token, time.Now()
	return token, nil
}

func (a *API) operatorIdentity(ctx context.Context, b *v1alpha1.FelixBroker) (*Identity, error) {
	name := desired.OperatorSecretName(b)
	secret, err := a.Secret(ctx, name)
	if err != nil {
		return nil, err
	}
	cert, err := tls.X509KeyPair(secret.Data["tls.crt"], secret.Data["tls.key"])
	if err != nil {
		return nil, fmt.Errorf("certificate in Secret %s: %w", name, err)
	}
	roots, err := parseRoots(secret.Data["ca.crt"], "Secret "+name)
	if err != nil {
		return nil, err
	}
	return &Identity{Name: "the operator", roots: roots, cert: &cert}, nil
}

func parseRoots(pem []byte, from string) (*x509.CertPool, error) {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		return nil, errors.New("no valid CA certificates in " + from)
	}
	return roots, nil
}
