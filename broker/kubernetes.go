package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/kubeauth"
	"felix.dev/felix/broker/stream"
)

// Kubernetes believes the tokens of a Kubernetes cluster's ServiceAccounts, and has its
// API server say what they may do.
type Kubernetes struct {
	// Audience is what tokens must be for. Required. The operator gives
	// felix.dev/NAMESPACE/NAME.
	Audience string `json:"audience,omitempty"`
	// Broker is the FelixBroker, NAMESPACE/NAME, that permissions on the cluster of
	// brokers are looked up on (what an audience of the operator's form names).
	Broker string `json:"broker,omitempty"`
	// APIServer is the URL of the API server, CAFile has the certificates that it is
	// trusted by, and TokenFile is the broker's own token there (those of the pod).
	APIServer string `json:"api_server,omitempty"`
	CAFile    string `json:"ca_file,omitempty"`
	TokenFile string `json:"token_file,omitempty"`
	// AllowTTL and DenyTTL are how long an answer is used (60 s, 10 s), Timeout how long
	// one is waited for (2 s).
	AllowTTL Duration `json:"allow_ttl,omitzero"`
	DenyTTL  Duration `json:"deny_ttl,omitzero"`
	Timeout  Duration `json:"timeout,omitzero"`
}

// validate reports every problem at once; nil is fine.
func (k *Kubernetes) validate() error {
	if k == nil {
		return nil
	}
	var errs []error
	fail := func(text string) { errs = append(errs, errors.New("broker: auth: kubernetes: "+text)) }
	if k.Audience == "" {
		fail("audience is required: without it any token of the cluster would be accepted")
	}
	if _, _, ok := kubeauth.CutObject(k.Broker); k.Broker != "" && !ok {
		fail(fmt.Sprintf("broker %q: must be NAMESPACE/NAME", k.Broker))
	}
	if k.APIServer == "" && (k.CAFile != "" || k.TokenFile != "") {
		fail("ca_file and token_file require api_server")
	}
	if k.AllowTTL < 0 || k.DenyTTL < 0 || k.Timeout < 0 {
		fail("allow_ttl, deny_ttl and timeout must not be negative")
	}
	return errors.Join(errs...)
}

// withDefaults is a copy with what is not set filled in; nil of nil.
func (k *Kubernetes) withDefaults() *Kubernetes {
	if k == nil {
		return nil
	}
	own := *k
	if namespace, name, ok := kubeauth.BrokerOf(k.Audience); ok && k.Broker == "" {
		own.Broker = namespace + "/" + name
	}
	own.AllowTTL = cmp.Or(k.AllowTTL, Duration(kubeauth.DefaultAllowFor))
	own.DenyTTL = cmp.Or(k.DenyTTL, Duration(kubeauth.DefaultDenyFor))
	own.Timeout = cmp.Or(k.Timeout, Duration(kubeauth.DefaultTimeout))
	return &own
}

// kubernetesAuth is what Kubernetes is asked with.
type kubernetesAuth struct {
	api           *kubeauth.API
	authenticator *kubeauth.Authenticator
}

func (b *Broker) openKubernetes() error {
	k := b.cfg.Auth.Kubernetes
	if k == nil {
		return nil
	}
	api, err := kubeauth.Connect(kubeauth.Server{
		URL: k.APIServer, CAFile: k.CAFile, TokenFile: k.TokenFile, DialTimeout: time.Duration(k.Timeout),
		UserAgent: "felix/" + cmp.Or(b.cfg.Version, "unknown"),
	})
	if err != nil {
		return fmt.Errorf("broker: auth: kubernetes: %w", err)
	}
	namespace, name, _ := kubeauth.CutObject(k.Broker)
	a, err := kubeauth.New(kubeauth.Config{
		Reviews: api, Audience: k.Audience, Object: b.streamObject, BrokerNamespace: namespace, Broker: name,
		AllowFor: time.Duration(k.AllowTTL), DenyFor: time.Duration(k.DenyTTL), Timeout: time.Duration(k.Timeout),
		Now: b.cfg.Now, Metrics: &b.metrics.Kubernetes, Log: b.log,
	})
	if err != nil {
		return fmt.Errorf("broker: auth: kubernetes: %w", err)
	}
	b.kubernetes = &kubernetesAuth{api, a}
	return nil
}

func (b *Broker) closeKubernetes() {
	if b.kubernetes != nil {
		b.kubernetes.authenticator.Close()
		b.kubernetes.api.Close()
	}
}

// tokens checks tokens of all kinds: signed ones with v.
func (b *Broker) tokens(v *auth.Verifier) auth.TokenVerifier {
	if b.kubernetes == nil {
		return v
	}
	return auth.ByIssuer{Signed: v, Others: b.kubernetes.authenticator}
}

// streamObject names the FelixStream that permissions on a stream are looked up on: the
// one that owns it. A stream that nobody owns, or that there is none of yet, has the
// permissions of the object of its name in the namespace of its tenant. A relay knows of
// no owners, and has upstream say.
func (b *Broker) streamObject(ctx context.Context, tenant, namespace, name string) (objectNamespace, object string, err error) {
	if b.relayed != nil {
		return b.relayed.relay.Object(ctx, stream.Name{Tenant: tenant, Namespace: namespace, Stream: name})
	}
	v, err := b.streams.lookup(catalog.Name{Tenant: tenant, Namespace: namespace, Stream: name})
	if err == nil && v.entry.Owner.Name != "" {
		return v.entry.Owner.Namespace, v.entry.Owner.Name, nil
	}
	return tenant, name, nil
}
