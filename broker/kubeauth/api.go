package kubeauth

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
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

// Server locates the API server. The zero value uses the pod's in-cluster configuration and ServiceAccount.
type Server struct {
	// URL is the API server's address and CAFile its CA bundle. TokenFile contains the broker's own token and is
	// reloaded on change. Both files are ignored if URL is empty.
	URL, CAFile, TokenFile string
	// DialTimeout limits a connection attempt. Defaults to 2 s.
	DialTimeout time.Duration
	// UserAgent identifies the broker in the API server's logs.
	UserAgent string
	// Log, if set, receives errors from reloading a TokenFile that is in UTF-16 or has a byte order mark.
	Log *slog.Logger
}

// The client-side rate limit for reviews. It is high because all clients authenticate at once when a broker starts. API
// Priority and Fairness still applies on the server.
const (
	reviewsPerSecond = 200
	reviewsBurst     = 500
)

// API implements Reviews with the Kubernetes REST API. It is safe for concurrent use.
type API struct {
	http           *http.Client
	authentication rest.Interface
	authorization  rest.Interface
}

// Connect returns a client for an API server. Connections are opened on first use.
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
		if err := decodeFiles(cfg, s.Log); err != nil {
			return nil, fmt.Errorf("kubeauth: API server: %w", err)
		}
	}
	s.DialTimeout = cmp.Or(s.DialTimeout, 2*time.Second)
	// With HTTP/1.1, a canceled request closes its connection, so the next request can reach another API server. An
	// unresponsive HTTP/2 connection would stay in use for about 30 s, until its pings fail.
	cfg.NextProtos = []string{"http/1.1"}
	cfg.Dial = (&net.Dialer{Timeout: s.DialTimeout}).DialContext
	cfg.QPS, cfg.Burst = reviewsPerSecond, reviewsBurst
	cfg.ContentType = runtime.ContentTypeJSON
	cfg.UserAgent = s.UserAgent
	cfg.WarningHandler = rest.NoWarnings{}
	return cfg, nil
}

// client returns a REST client for one API group. Each client has its own rate limit, so that a flood of invalid tokens
// does not delay access reviews.
func (a *API) client(cfg *rest.Config, gv schema.GroupVersion) (rest.Interface, error) {
	groupCfg := rest.CopyConfig(cfg)
	groupCfg.APIPath, groupCfg.GroupVersion = "/apis", &gv
	c, err := rest.RESTClientForConfigAndClient(groupCfg, a.http)
	if err != nil {
		return nil, fmt.Errorf("kubeauth: API server: %w", err)
	}
	return c, nil
}

// Close closes idle connections.
func (a *API) Close() { utilnet.CloseIdleConnectionsFor(a.http.Transport) }

// Token implements Reviews.
func (a *API) Token(ctx context.Context, spec authenticationv1.TokenReviewSpec) (authenticationv1.TokenReviewStatus, error) {
	in := &authenticationv1.TokenReview{Spec: spec}
	var out authenticationv1.TokenReview
	err := retryOnReset(ctx, func() error {
		return postReview(ctx, a.authentication, "tokenreviews", in, &out)
	})
	return out.Status, err
}

// Access implements Reviews.
func (a *API) Access(ctx context.Context, spec authorizationv1.SubjectAccessReviewSpec) (authorizationv1.SubjectAccessReviewStatus, error) {
	in := &authorizationv1.SubjectAccessReview{Spec: spec}
	var out authorizationv1.SubjectAccessReview
	err := retryOnReset(ctx, func() error {
		return postReview(ctx, a.authorization, "subjectaccessreviews", in, &out)
	})
	return out.Status, err
}

// postReview sends a review once. client-go's retries wait for Retry-After, which would use up the review's timeout.
func postReview(ctx context.Context, c rest.Interface, resource string, in, out runtime.Object) error {
	result := c.Post().Resource(resource).Body(in).MaxRetries(0).Do(ctx)
	if err := result.Into(out); err != nil {
		return err
	}
	// Into accepts any JSON object, and an unset status would be a denial.
	var review struct{ Status map[string]json.RawMessage }
	if body, err := result.Raw(); err != nil || json.Unmarshal(body, &review) != nil || len(review.Status) == 0 {
		return fmt.Errorf("create %s: the response has no result", resource)
	}
	return nil
}

// retryOnReset retries send once if the connection was closed, as idle connections are after an API server restart.
// Reviews have no side effects, so the retry is safe.
func retryOnReset(ctx context.Context, send func() error) error {
	err := send()
	if ctx.Err() == nil && (utilnet.IsProbableEOF(err) || utilnet.IsConnectionReset(err)) {
		return send()
	}
	return err
}
