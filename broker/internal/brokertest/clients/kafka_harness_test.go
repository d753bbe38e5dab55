package clients

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/kafkatest"
	"felix.dev/felix/internal/testkit/simcluster"
)

// kafkaFixture is a simulated deployment whose brokers have Kafka listeners with TLS and SASL.
type kafkaFixture struct {
	*simcluster.Cluster

	t *testing.T
}

func withKafka(cfg *broker.Config) {
	simcluster.WithKafka(cfg)
	cfg.Kafka.Plaintext = false
	if cfg.Cluster != nil {
		cfg.Cluster.Groups = 3
	}
}

// simulateKafka runs test against a standalone broker named n1 if brokers is 1, and otherwise against a cluster.
func simulateKafka(t *testing.T, brokers int, test func(*testing.T, *kafkaFixture), change ...func(*broker.Config)) {
	t.Helper()
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		f := &kafkaFixture{t: t}
		change := append([]func(*broker.Config){withKafka}, change...)
		if brokers == 1 {
			f.Cluster = simcluster.New(t, testkit.Seed(t))
			f.AddStandalone("n1", change...).Start()
		} else {
			f.Cluster = simcluster.Start(t, brokers, change...)
		}
		test(t, f)
	})
}

func topicName(topic string) admin.Name {
	return admin.Name{Tenant: simcluster.Tenant, Namespace: "default", Stream: topic}
}

// CreateStream creates a Quorum stream in a cluster, and otherwise a Durable stream.
func (f *kafkaFixture) createStream(topic string, shards uint32, change ...func(*admin.StreamSpec)) {
	f.t.Helper()
	spec := admin.StreamSpec{Name: topicName(topic), Shards: shards}
	if len(f.Members()) > 0 {
		spec.Durability = "Quorum"
	}
	for _, c := range change {
		c(&spec)
	}
	_, _, err := f.Node("n1").Admin().CreateStream(f.t.Context(), spec, "")
	testkit.Must(f.t, err)
}

func (f *kafkaFixture) dialTLS(ctx context.Context, protocol, addr string) (net.Conn, error) {
	pem, err := os.ReadFile(f.CAFile)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	raw, err := f.Net.Host(simcluster.ClientHost).DialContext(ctx, protocol, addr)
	if err != nil {
		return nil, err
	}
	return tls.Client(raw, &tls.Config{RootCAs: roots, ServerName: "localhost", MinVersion: tls.VersionTLS12}), nil
}

func asUser(user, token string) kgo.Opt {
	return kgo.SASL(plain.Auth{User: user, Pass: token}.AsMechanism())
}

// through makes a client use only one node, as if a load balancer sent all its connections there.
func (f *kafkaFixture) through(node string) kgo.Opt {
	return kgo.Dialer(func(ctx context.Context, protocol, _ string) (net.Conn, error) {
		return f.dialTLS(ctx, protocol, f.Node(node).Config.Kafka.Listen)
	})
}

// client returns a franz-go client with all permissions. It bootstraps from the cluster's members, or from n1.
func (f *kafkaFixture) client(opts ...kgo.Opt) *kgo.Client {
	f.t.Helper()
	seeds := []string{f.Node("n1").Config.Kafka.Listen}
	for _, n := range f.Members() {
		if n.Name != "n1" && n.Config.Kafka != nil {
			seeds = append(seeds, n.Config.Kafka.Listen)
		}
	}
	dialer := kgo.Dialer(f.dialTLS)
	if len(f.Members()) == 0 { // a standalone broker advertises the TLS server name, which the simulation cannot resolve
		dialer = f.through("n1")
	}
	opts = append([]kgo.Opt{kgo.SeedBrokers(seeds...), dialer, kgo.WithDecompressor(kafkatest.Decompressor{})}, opts...)
	cl, err := kgo.NewClient(append(opts, asUser(simcluster.Tenant, f.Token))...) // the first SASL option is used
	testkit.Must(f.t, err)
	f.t.Cleanup(cl.Close)
	return cl
}

// rawConn sends requests at the versions that the test sets, and does not retry.
type rawConn struct {
	net.Conn

	t    *testing.T
	next int32
}

// dial returns an unauthenticated connection.
func (f *kafkaFixture) dial(node string) *rawConn {
	f.t.Helper()
	c, err := f.dialTLS(f.t.Context(), "tcp", f.Node(node).Config.Kafka.Listen)
	testkit.Must(f.t, err)
	f.t.Cleanup(func() { _ = c.Close() })
	return &rawConn{Conn: c, t: f.t}
}

// login returns a connection that has authenticated with a token.
func (f *kafkaFixture) login(node, token string) *rawConn {
	f.t.Helper()
	c := f.dial(node)
	wantCode(f.t, c.authenticate("PLAIN", "\x00"+simcluster.Tenant+"\x00"+token).ErrorCode, nil)
	return c
}

func (c *rawConn) authenticate(mechanism, message string) *kmsg.SASLAuthenticateResponse {
	c.t.Helper()
	wantCode(c.t, call[*kmsg.SASLHandshakeResponse](c, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: mechanism}).ErrorCode, nil)
	return call[*kmsg.SASLAuthenticateResponse](c, &kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: []byte(message)})
}

func (c *rawConn) send(req kmsg.Request) {
	c.t.Helper()
	c.next++
	_, err := c.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("test")).AppendRequest(nil, req, c.next))
	testkit.Must(c.t, err)
}

func (c *rawConn) readFrame() ([]byte, error) {
	if err := c.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		return nil, err
	}
	return kafkatest.ReadFrame(c)
}

// wantClosed fails the test unless the broker closes the connection without another response.
func (c *rawConn) wantClosed() {
	c.t.Helper()
	if frame, err := c.readFrame(); err == nil || os.IsTimeout(err) {
		c.t.Fatalf("got response %x and error %v, want a closed connection", frame, err)
	}
}

// receive reads the next response, which must belong to a request like req.
func receive[R kmsg.Response](c *rawConn, req kmsg.Request) R {
	c.t.Helper()
	frame, err := c.readFrame()
	testkit.Must(c.t, err)
	resp := req.ResponseKind()
	if frame = frame[4:]; resp.IsFlexible() && resp.Key() != kmsg.ApiVersions.Int16() {
		frame = frame[1:]
	}
	testkit.Must(c.t, resp.ReadFrom(frame))
	typed, ok := resp.(R)
	if !ok {
		c.t.Fatalf("the response is a %T", resp)
	}
	return typed
}

func call[R kmsg.Response](c *rawConn, req kmsg.Request) R {
	c.t.Helper()
	c.send(req)
	return receive[R](c, req)
}

func (c *rawConn) metadata(topics ...string) *kmsg.MetadataResponse {
	c.t.Helper()
	req := &kmsg.MetadataRequest{Version: 12, AllowAutoTopicCreation: true}
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
	}
	return call[*kmsg.MetadataResponse](c, req)
}

func wantCode(t *testing.T, got int16, want *kerr.Error) {
	t.Helper()
	if e := kerr.TypedErrorForCode(got); e != want {
		t.Fatalf("got error %v, want %v", e, want)
	}
}
