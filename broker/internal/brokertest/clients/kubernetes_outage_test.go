package clients

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/twmb/franz-go/pkg/kerr"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/kafkatest"
	"felix.dev/felix/internal/testkit/simcluster"
	"felix.dev/felix/internal/testkit/ssetest"
	"felix.dev/felix/internal/testkit/wstest"
)

func withPlainKafka(cfg *broker.Config) {
	cfg.Kafka = &broker.Kafka{Listen: "127.0.0.1:0", Plaintext: true}
}

func dialKafka(t *testing.T, b *broker.Broker, user, token string) *kafkatest.Client {
	t.Helper()
	c := &kafkatest.Client{User: user, Token: token, Dial: func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", b.KafkaAddr().String())
	}}
	t.Cleanup(c.Close)
	return c
}

// outageClient is a ServiceAccount with its own stream and cache. Its methods connect, and return one repeatable step.
type outageClient struct {
	*node

	at          *broker.Broker
	name, token string
	feed        func() // publishes a record to the stream with a signed token
}

func (o outageClient) native() *client.Client {
	return dialWithToken(o.t, o.at.Addr().String(), o.broker.CAFile(), o.token)
}

func (o outageClient) publisher() func() error {
	c := o.native()
	return func() error { return errorOnly(c.Publish(o.ctx(), brokertest.StreamOf(o.name), client.Message{})) }
}

func (o outageClient) subscriber() func() error {
	sub, err := o.native().Subscribe(o.ctx(), brokertest.StreamOf(o.name), client.SubscribeConfig{Start: client.Earliest()})
	testkit.Must(o.t, err)
	return func() error {
		o.feed()
		return errorOnly(sub.Next(o.ctx()))
	}
}

func (o outageClient) group() func() error {
	g := o.native().Group(brokertest.StreamOf(o.name), "g")
	return func() error {
		o.feed()
		got, err := g.Poll(o.ctx(), 0, client.PollOptions{MaxRecords: 1, Wait: time.Second})
		if len(got) == 0 {
			return errors.Join(errors.New("no delivery"), err)
		}
		return g.Ack(o.ctx(), got[0])
	}
}

func (o outageClient) cache() func() error {
	_, _, err := o.http().CreateCache(o.ctx(), admin.CacheSpec{CacheName: admin.CacheName{Tenant: simcluster.Tenant, Cache: o.name}}, "")
	testkit.Must(o.t, err)
	c := o.native().Cache("default", o.name)
	return func() error {
		_, _, err := c.Get(o.ctx(), "k")
		return errors.Join(err, errorOnly(c.Put(o.ctx(), "k", []byte("v"), 0)))
	}
}

func (o outageClient) state() func() error {
	c, s, key := o.native(), brokertest.StreamOf(o.name), []byte("e")
	return func() error {
		return errors.Join(errorOnly(c.Commit(o.ctx(), s, client.Commit{EntityKey: key, Event: key})), errorOnly(c.State(o.ctx(), s, key, "k")))
	}
}

func (o outageClient) kafkaProduce() func() error {
	c, batch := dialKafka(o.t, o.at, simcluster.Tenant, o.token), kafkatest.Batch{Producer: -1, Sequence: -1, Records: []kafkatest.Record{{Value: []byte("x")}}}
	return func() error { return errorOnly(c.Produce(o.ctx(), kafkatest.Partition{Topic: o.name}, batch)) }
}

func (o outageClient) kafkaFetch() func() error {
	c := dialKafka(o.t, o.at, simcluster.Tenant, o.token)
	return func() error {
		_, _, err := c.Fetch(o.ctx(), kafkatest.Partition{Topic: o.name}, 0, 0)
		return err
	}
}

func (o outageClient) kafkaMember() *kafkatest.Member {
	m := &kafkatest.Member{Client: dialKafka(o.t, o.at, simcluster.Tenant, o.token), Group: o.name}
	testkit.Eventually(o.t, "the member to join", func() bool { return errorOnly(m.Join(o.ctx(), o.name, 1, 10*time.Minute)) == nil })
	return m
}

func (o outageClient) kafkaCommit() func() error {
	m := o.kafkaMember()
	return func() error { return m.Commit(o.ctx(), kafkatest.Partition{Topic: o.name}, 0) }
}

func (o outageClient) kafkaHeartbeat() func() error {
	m := o.kafkaMember()
	return func() error { return m.Heartbeat(o.ctx()) }
}

func (o outageClient) httpCall(request, bearer string) func() error {
	return func() error {
		if status, body := callDataAPI(o.t, o.at.HTTPURL(), request, bearer); status != http.StatusOK {
			text, _ := io.ReadAll(body) // the text only explains the failure
			return fmt.Errorf("status %d: %s", status, text)
		}
		return nil
	}
}

func (o outageClient) httpPublish() func() error {
	return o.httpCall("POST "+o.name+"/records", o.token)
}

func (o outageClient) httpReadWithURLToken() func() error {
	return o.httpCall("GET "+o.name+"/records?from=earliest&access_token="+o.token, "")
}

func (o outageClient) eventSource() func() error {
	_, body := callDataAPI(o.t, o.at.HTTPURL(), "GET "+o.name+"/events?from=earliest", o.token)
	events := ssetest.NewReader(body)
	brokertest.WantSocketEvent(o.t, events, "start", "")
	return func() error {
		o.feed()
		e, err := events.Next()
		if e.Type != "base64" {
			return fmt.Errorf("event %s: %s", e.Type, e.Data)
		}
		return err
	}
}

func (o outageClient) webSocket() func() error {
	socket, err := wstest.Dial(o.ctx(), ws.Dialer{}, "ws"+strings.TrimPrefix(o.at.HTTPURL(), "http"), nil)
	testkit.Must(o.t, err)
	o.t.Cleanup(socket.Close)
	socket.Authenticate(simcluster.Tenant, o.token) // a failure fails the first step
	return func() error {
		if _, end := socket.Start(wstest.Request{Op: "POST", Path: "/v1/streams/dev/default/" + o.name + "/records"}).Wait(); end.Status != http.StatusOK {
			return fmt.Errorf("%+v", end)
		}
		return nil
	}
}

func errorOnly[T any](_ T, err error) error { return err }

func isDenial(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.GroupAuthorizationFailed) || strings.Contains(fmt.Sprint(err), "forbidden")
}

func TestActiveClientsOutlastAnAPIServerOutageButNotARevocation(t *testing.T) {
	t.Parallel()
	kube := startKubeAPI(t)
	settings := []func(*broker.Config){withPlainHTTP, withPlainKafka, kube.withAuth(time.Nanosecond)} // every result has expired at its next use
	n := startNode(t, settings...)
	feeder, steps := n.dial(), make(map[string]func() error)
	var grants []string
	for site, at := range map[string]*broker.Broker{"broker": n.broker, "relay": kube.relayOf(n.broker, n, "dev:relay", settings...)} {
		for _, row := range []struct {
			name, verbs string
			connect     func(outageClient) func() error
		}{
			{"publish", "publish", outageClient.publisher},
			{"subscribe", "read", outageClient.subscriber},
			{"group", "subscribe", outageClient.group},
			{"cache", "publish read", outageClient.cache},
			{"state", "publish read", outageClient.state},
			{"kafka-produce", "publish", outageClient.kafkaProduce},
			{"kafka-fetch", "read", outageClient.kafkaFetch},
			{"kafka-commit", "subscribe", outageClient.kafkaCommit},
			{"kafka-heartbeat", "subscribe", outageClient.kafkaHeartbeat},
			{"http-publish", "publish", outageClient.httpPublish},
			{"http-read", "read", outageClient.httpReadWithURLToken},
			{"sse", "read", outageClient.eventSource},
			{"websocket", "publish", outageClient.webSocket},
		} {
			name := site + "-" + row.name
			n.create(name)
			for _, object := range []string{" felixstreams dev/" + name, " felixcaches dev/" + name} {
				kube.allow(true, "dev:relay publish"+object, "dev:relay subscribe"+object)
				for verb := range strings.FieldsSeq(row.verbs) {
					grants = append(grants, "dev:"+name+" "+verb+object)
				}
			}
			kube.allow(true, grants...)
			steps[name] = row.connect(outageClient{n, at, name, kubeToken("dev:" + name), func() { n.publish(feeder, name, 1) }})
		}
	}
	stepAll := func(when string) {
		for name, step := range steps {
			if err := step(); err != nil {
				t.Fatalf("%s %s: got %v, want success", name, when, err)
			}
		}
	}
	stepAll("before the outage")

	kube.set(func() { kube.down = true })
	stepAll("at the start of the outage")
	testkit.Eventually(t, "a failed review for every client", func() (all bool) { // open subscriptions are checked periodically
		kube.set(func() { all = len(kube.failed) == len(steps)+1 })
		return all
	})
	stepAll("during the outage")

	kube.allow(false, grants...)
	kube.set(func() { kube.down = false })
	for name, step := range steps {
		testkit.Retry(t, name+" after the revocation", 50*time.Millisecond, func(context.Context) error {
			if err := step(); !isDenial(err) {
				return errors.Join(errors.New("want a denial"), err)
			}
			return nil
		})
	}

	kube.set(func() { kube.down = true })
	for name, step := range steps {
		if step() == nil {
			t.Errorf("%s during an outage after the revocation: got success, want an error", name)
		}
	}
}
