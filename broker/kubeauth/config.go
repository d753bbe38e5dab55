package kubeauth

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"felix.dev/felix/broker/metrics"
)

// Defaults of Config.
const (
	DefaultAllowFor = 60 * time.Second
	DefaultDenyFor  = 10 * time.Second
	DefaultTimeout  = 2 * time.Second
)

// Config configures an Authenticator. Zero values are the defaults in brackets.
type Config struct {
	// Reviews asks the API server. Required.
	Reviews Reviews
	// Audience is what tokens must be for: the broker's own, so that a token that was
	// given to another service opens nothing here. Required.
	Audience string
	// Object names the FelixStream that stands for a stream; permissions are looked up
	// on it. It is asked for each decision, so that it must be quick as a rule; an error
	// says that it is not known, and nothing is decided then. Nil: the object is named
	// like the stream, in the namespace that is named like the tenant.
	Object func(ctx context.Context, tenant, namespace, stream string) (objectNamespace, object string, err error)
	// CacheObject is Object for the FelixCache of a cache, with the same default.
	CacheObject func(ctx context.Context, tenant, namespace, cache string) (objectNamespace, object string, err error)
	// BrokerNamespace and Broker name the FelixBroker that permissions on the cluster
	// are looked up on. Empty: nobody has any.
	BrokerNamespace, Broker string

	// AllowFor and DenyFor are how long answers are used (60 s, 10 s).
	AllowFor, DenyFor time.Duration
	// Timeout bounds one question, waiting for its turn included (2 s). It is below what
	// clients wait for a connection.
	Timeout time.Duration
	// MaxTokens and MaxDecisions bound how many good tokens and permissions are
	// remembered (4096, 16384); a quarter of that are refusals.
	MaxTokens, MaxDecisions int
	// MaxAsking is how many questions are with the API server at a time (32), and
	// MaxWaiting how many may be unanswered in all (2048): of tokens, and as many of
	// permissions.
	MaxAsking, MaxWaiting int

	// Now is the clock; nil: time.Now.
	Now func() time.Time
	// Metrics; nil: none. Log; nil: none.
	Metrics *metrics.Kubernetes
	Log     *slog.Logger
}

// Validate reports every problem of the configuration at once.
func (c *Config) Validate() error {
	var errs []error
	fail := func(format string, args ...any) { errs = append(errs, fmt.Errorf("kubeauth: "+format, args...)) }
	if c.Reviews == nil {
		fail("Reviews is required")
	}
	if c.Audience == "" {
		fail("audience is required: without it any token of the cluster would be accepted")
	}
	if (c.Broker == "") != (c.BrokerNamespace == "") {
		fail("broker: name and namespace must be set together")
	}
	for name, d := range map[string]time.Duration{"allow TTL": c.AllowFor, "deny TTL": c.DenyFor, "timeout": c.Timeout} {
		if d < 0 {
			fail("%s: %v is negative", name, d)
		}
	}
	if c.MaxTokens < 0 || c.MaxDecisions < 0 || c.MaxAsking < 0 || c.MaxWaiting < 0 {
		fail("MaxTokens, MaxDecisions, MaxAsking and MaxWaiting must not be negative")
	}
	return errors.Join(errs...)
}

func or[T comparable](v *T, def T) {
	var zero T
	if *v == zero {
		*v = def
	}
}

func (c *Config) setDefaults() {
	or(&c.AllowFor, DefaultAllowFor)
	or(&c.DenyFor, DefaultDenyFor)
	or(&c.Timeout, DefaultTimeout)
	or(&c.MaxTokens, 4096)
	or(&c.MaxDecisions, 16384)
	or(&c.MaxAsking, 32)
	or(&c.MaxWaiting, 2048)
	sameName := func(_ context.Context, tenant, _, name string) (string, string, error) { return tenant, name, nil }
	if c.Object == nil {
		c.Object = sameName
	}
	if c.CacheObject == nil {
		c.CacheObject = sameName
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
}

// audiencePrefix begins the audience that the operator gives a FelixBroker's tokens.
const audiencePrefix = group + "/"

// BrokerOf is the FelixBroker that an audience of the operator's form names,
// felix.dev/NAMESPACE/NAME; false: it has another form.
func BrokerOf(audience string) (namespace, name string, ok bool) {
	rest, ok := strings.CutPrefix(audience, audiencePrefix)
	if !ok {
		return "", "", false
	}
	return CutObject(rest)
}

// CutObject reads NAMESPACE/NAME.
func CutObject(s string) (namespace, name string, ok bool) {
	namespace, name, ok = strings.Cut(s, "/")
	if !ok || namespace == "" || name == "" || strings.Contains(name, "/") {
		return "", "", false
	}
	return namespace, name, true
}
