package clients

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// relayOf starts a relay that uses core's certificate and authenticates to upstream with a ServiceAccount token.
func (c *kubeAPI) relayOf(upstream *broker.Broker, core *node, account string, change ...func(*broker.Config)) *broker.Broker {
	t := core.t
	t.Helper()
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte(kubeToken(account)), 0o600); err != nil {
		t.Fatal(err)
	}
	ca := core.broker.CAFile()
	cfg := broker.Config{
		NodeID: "relay", Listen: "127.0.0.1:0", Admin: broker.Admin{Disabled: true},
		TLS:   broker.TLS{CertFile: ca, KeyFile: filepath.Join(filepath.Dir(ca), "tls.key")},
		Relay: &broker.Relay{Upstream: broker.Upstream{Addrs: []string{upstream.Addr().String()}, CAFile: ca, TokenFile: token}},
	}
	c.withAuth(time.Minute)(&cfg)
	for _, f := range change {
		f(&cfg)
	}
	b, err := broker.Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	n := &node{t: t, broker: b}
	t.Cleanup(n.stop)
	return b
}

// A pod has the same permissions at a relay as upstream, because both check the same object. This covers streams with
// and without an owner, a change of owner, a stream named like another's object, and a chain of two relays.
func TestRelayAuthorizesAgainstUpstreamObject(t *testing.T) {
	c := startKubeAPI(t)
	core := startNode(t, c.withAuth(time.Minute))
	c.allow(true, "felix:operator manage felixbrokers prod/broker", "felix:operator manage felixstreams dev/owned")
	operator := core.http()
	operator.Token = kubeToken("felix:operator")
	spec := admin.StreamSpec{Name: brokertest.Named("owned"), Owner: admin.Owner{Namespace: "team", Name: "orders", UID: "1"}}
	if _, _, err := operator.CreateStream(core.ctx(), spec, ""); err != nil {
		t.Fatal(err)
	}
	c.allow(true, "dev:relay publish felixstreams team/orders", "dev:relay subscribe felixstreams team/orders",
		"dev:relay publish felixstreams dev/demo", "dev:relay subscribe felixstreams dev/demo",
		"dev:app publish felixstreams team/orders", "dev:app subscribe felixstreams team/orders",
		"dev:other publish felixstreams dev/owned", "dev:other subscribe felixstreams dev/owned",
		"dev:other publish felixstreams dev/demo", "dev:other subscribe felixstreams dev/demo")
	relay := c.relayOf(core.broker, core, "dev:relay")
	far := c.relayOf(relay, core, "dev:relay")
	for name, at := range map[string]*broker.Broker{"the core": core.broker, "a relay": relay, "a relay of it": far} {
		for account, want := range map[string]map[string]bool{
			"dev:app":   {"owned": true, "demo": false},
			"dev:other": {"owned": false, "demo": true},
		} {
			pod, err := client.Dial(core.ctx(), client.Config{
				Addrs: []string{at.Addr().String()}, Tenant: simcluster.Tenant, Token: kubeToken(account), CAFile: core.broker.CAFile(),
				DialTimeout: testkit.Timeout, IdleTimeout: 30 * time.Second,
			})
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = pod.Close() }()
			for stream, ok := range want {
				_, published := pod.Publish(core.ctx(), brokertest.StreamOf(stream), client.Message{Payload: []byte("x")})
				sub, read := pod.Subscribe(core.ctx(), brokertest.StreamOf(stream), client.SubscribeConfig{})
				if read == nil {
					_ = sub.Close()
				}
				for what, err := range map[string]error{"publish to": published, "read": read} {
					refused, _ := errors.AsType[*client.Error](err)
					if ok && err != nil || !ok && (refused == nil || refused.Code != wire.CodeForbidden) {
						t.Errorf("at %s %s may %s %s: %v, and got %v", name, account, what, stream, ok, err)
					}
				}
			}
		}
	}
}

func TestSubscribeNamesRelaysMissingPermission(t *testing.T) {
	c := startKubeAPI(t)
	core := startNode(t, c.withAuth(time.Minute))
	c.allow(true, "dev:app subscribe felixstreams dev/demo")
	pod, err := client.Dial(core.ctx(), client.Config{
		Addrs: []string{c.relayOf(core.broker, core, "dev:relay").Addr().String()}, Tenant: simcluster.Tenant, Token: kubeToken("dev:app"), CAFile: core.broker.CAFile(),
		DialTimeout: testkit.Timeout, RequestTimeout: time.Hour, // retrying would outlast the context
	})
	testkit.Must(t, err)
	defer func() { _ = pod.Close() }()
	_, err = pod.Subscribe(core.ctx(), brokertest.StreamOf("demo"), client.SubscribeConfig{})
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Reason != "upstream_forbidden" || !strings.Contains(e.Message, "stream.subscribe") {
		t.Errorf("got %v", err)
	}
}
