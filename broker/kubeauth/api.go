package kubeauth

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/client-go/rest"
)

// Server says where the API server is. All fields empty: that of the pod's cluster,
// with the pod's ServiceAccount.
type Server struct {
	// URL is its address; CAFile has the certificates that it is trusted by, and
	// TokenFile the broker's own token, read again as it changes.
	URL, CAFile, TokenFile string
	// DialTimeout bounds a connection attempt (2 s).
	DialTimeout time.Duration
	// UserAgent names the broker in the API server's logs.
	UserAgent string
}

// What one broker asks at most, per second and at once: a broker that has just started
// is asked by all of its clients. The API server's own fairness is above that.
const (
	reviewsPerSecond = 200
	reviewsBurst     = 500
)

// API is Reviews over REST. Safe for concurrent use.
type API struct {
	http           *http.Client
	authentication rest.Interface
	authorization  rest.Interface
}

// Connect makes a client of an API server; it does not connect yet.
func Connect(s Server) (*API, error) {
	cfg, err := s.config()
	if err != nil {
		return nil, err
	}
	a := &API{}
	if a.http, err = rest.HTTPClientFor(cfg); err != nil {
		return nil, fmt.Errorf("kubeauth: API server: %w", err)
	}
	scheme := runtime.NewScheme()
	if err := errors.Join(authenticationv1.AddToScheme(scheme), authorizationv1.AddToScheme(scheme)); err != nil {
		return nil, fmt.Errorf("kubeauth: %w", err)
	}
	cfg.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	if a.authentication, err = a.client(cfg, authenticationv1.SchemeGroupVersion); err != nil {
		return nil, err
	}
	if a.authorization, err = a.client(cfg, authorizationv1.SchemeGroupVersion); err != nil {
		return nil, err
	}
	return a, nil
}

func (s Server) config() (*rest.Config, error) {
	var cfg *rest.Config
	if s.URL == "" {
		var err error
		if cfg, err = rest.InClusterConfig(); err != nil {
			return nil, fmt.Errorf("kubeauth: API server: set api_server, or run in a pod with a mounted ServiceAccount token: %w", err)
		}
	} else {
		cfg = &rest.Config{Host: s.URL, BearerTokenFile: s.TokenFile}
		cfg.CAFile = s.CAFile
		if err := decodeFiles(cfg); err != nil {
			return nil, fmt.Errorf("kubeauth: API server: %w", err)
		}
	}
	or(&s.DialTimeout, 2*time.Second)
	// HTTP/1.1, because a request that is given up there closes its connection: the next
	// one finds another API server. One connection of HTTP/2 that nobody answers on would
	// be used until its pings fail, for half a minute.
	cfg.NextProtos = []string{"http/1.1"}
	cfg.Dial = (&net.Dialer{Timeout: s.DialTimeout}).DialContext
	cfg.QPS, cfg.Burst = reviewsPerSecond, reviewsBurst
	cfg.UserAgent = s.UserAgent
	cfg.WarningHandler = rest.NoWarnings{}
	return cfg, nil
}

// client is one for a group; each has a limit of its own, so that strange tokens do not
// keep permissions waiting.
func (a *API) client(cfg *rest.Config, gv schema.GroupVersion) (rest.Interface, error) {
	own := rest.CopyConfig(cfg)
	own.APIPath, own.GroupVersion = "/apis", &gv
	c, err := rest.RESTClientForConfigAndClient(own, a.http)
	if err != nil {
		return nil, fmt.Errorf("kubeauth: API server: %w", err)
	}
	return c, nil
}

// Close closes connections that are idle.
func (a *API) Close() { utilnet.CloseIdleConnectionsFor(a.http.Transport) }

// Token implements Reviews.
func (a *API) Token(ctx context.Context, spec authenticationv1.TokenReviewSpec) (authenticationv1.TokenReviewStatus, error) {
	in := &authenticationv1.TokenReview{Spec: spec}
	var out authenticationv1.TokenReview
	err := twice(ctx, func() error {
		return a.authentication.Post().Resource("tokenreviews").Body(in).MaxRetries(0).Do(ctx).Into(&out)
	})
	return out.Status, err
}

// Access implements Reviews.
func (a *API) Access(ctx context.Context, spec authorizationv1.SubjectAccessReviewSpec) (authorizationv1.SubjectAccessReviewStatus, error) {
	in := &authorizationv1.SubjectAccessReview{Spec: spec}
	var out authorizationv1.SubjectAccessReview
	err := twice(ctx, func() error {
		return a.authorization.Post().Resource("subjectaccessreviews").Body(in).MaxRetries(0).Do(ctx).Into(&out)
	})
	return out.Status, err
}

// twice asks once more over another connection if the one that was used was gone, as all
// idle ones are after a restart of the API server. A review changes nothing.
func twice(ctx context.Context, ask func() error) error {
	err := ask()
	if ctx.Err() == nil && (utilnet.IsProbableEOF(err) || utilnet.IsConnectionReset(err)) {
		return ask()
	}
	return err
}
