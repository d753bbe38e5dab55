package clients

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/internal/testkit"
)

// kafkaOutcomes returns the errors of a produce, an offset lookup, joins of a consumer and of a Kafka Connect worker,
// and a deletion.
func kafkaOutcomes(ctx context.Context, t *testing.T, b *broker.Broker, mechanism sasl.Mechanism, topic string) (got [5]*kerr.Error) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.KafkaAddr().String()), kgo.SASL(mechanism), kgo.ProducerLinger(0))
	testkit.Must(t, err)
	defer cl.Close()
	if err := cl.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr(); err != nil && !errors.As(err, &got[0]) {
		t.Fatal(err)
	}
	seed := cl.SeedBrokers()[0] // requests to one broker are not retried
	offsets, err := (&kmsg.ListOffsetsRequest{ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: -1, CurrentLeaderEpoch: -1}},
	}}}).RequestWith(ctx, seed)
	testkit.Must(t, err)
	got[1] = kerr.TypedErrorForCode(offsets.Topics[0].Partitions[0].ErrorCode)
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{topic}}
	for i, protocol := range []string{"consumer", "connect"} {
		joined, err := (&kmsg.JoinGroupRequest{
			Group: protocol, SessionTimeoutMillis: 10000, RebalanceTimeoutMillis: 10000, ProtocolType: protocol,
			Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}},
		}).RequestWith(ctx, seed)
		testkit.Must(t, err)
		got[2+i] = kerr.TypedErrorForCode(joined.ErrorCode)
	}
	deleted, err := (&kmsg.DeleteTopicsRequest{TopicNames: []string{topic}}).RequestWith(ctx, seed)
	testkit.Must(t, err)
	got[4] = kerr.TypedErrorForCode(deleted.Topics[0].ErrorCode)
	return got
}

// Kafka requests need the same RBAC verbs on a stream's FelixStream as the other protocols, with either SASL mechanism
// and also through a relay.
func TestKafkaRequestsFollowRBAC(t *testing.T) {
	c := startKubeAPI(t)
	listen := func(cfg *broker.Config) { cfg.Kafka = &broker.Kafka{Listen: "127.0.0.1:0", Plaintext: true} }
	n := startNode(t, c.withAuth(time.Minute), listen)
	c.allow(true, "felix:operator manage felixbrokers prod/broker", "felix:operator manage felixstreams dev/owned")
	operator := n.http()
	operator.Token = kubeToken("felix:operator")
	_, _, err := operator.CreateStream(n.ctx(), admin.StreamSpec{Name: brokertest.Named("owned"), Owner: admin.Owner{Namespace: "team", Name: "orders", UID: "1"}}, "")
	testkit.Must(t, err)
	c.allow(true, "dev:relay publish felixstreams team/orders", "dev:relay subscribe felixstreams team/orders", "dev:relay subscribe felixstreams dev/*")
	servers := map[string]*broker.Broker{"broker": n.broker, "relay": c.relayOf(n.broker, n, "dev:relay", listen)}

	noTopic, noGroup := kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed
	admitted := kerr.MemberIDRequired // the response to an authorized first join
	for i, tc := range []struct {
		grant string
		want  [5]*kerr.Error
	}{
		{"publish felixstreams team/orders", [5]*kerr.Error{nil, noTopic, noGroup, noGroup, noTopic}},
		{"read felixstreams team/orders", [5]*kerr.Error{noTopic, nil, noGroup, noGroup, noTopic}},
		{"subscribe felixstreams team/orders", [5]*kerr.Error{noTopic, nil, admitted, noGroup, noTopic}},
		{"manage felixstreams team/orders", [5]*kerr.Error{noTopic, noTopic, noGroup, noGroup, kerr.PolicyViolation}},
		// RBAC grants the name * to a rule without resourceNames.
		{"subscribe felixstreams dev/*", [5]*kerr.Error{noTopic, noTopic, noGroup, admitted, noTopic}},
	} {
		account := fmt.Sprint("dev:app", i)
		c.allow(true, account+" "+tc.grant)
		token := kubeToken(account)
		for _, mechanism := range []sasl.Mechanism{plain.Auth{User: "dev", Pass: token}.AsMechanism(), oauth.Auth{Token: token}.AsMechanism()} {
			for name, b := range servers {
				if got := kafkaOutcomes(n.ctx(), t, b, mechanism, "owned"); got != tc.want {
					t.Errorf("%s with %s at the %s: got %v, want %v", tc.grant, mechanism.Name(), name, got, tc.want)
				}
			}
		}
	}
}

func TestFetchSessionNoticesAWithdrawnRBACPermission(t *testing.T) {
	const ttl, permission = time.Millisecond, "dev:app subscribe felixstreams team/orders"
	c := startKubeAPI(t)
	n := startNode(t, c.withAuth(ttl), func(cfg *broker.Config) { cfg.Kafka = &broker.Kafka{Listen: "127.0.0.1:0", Plaintext: true} })
	c.allow(true, "felix:operator manage felixbrokers prod/broker", "felix:operator manage felixstreams dev/owned", permission)
	operator := n.http()
	operator.Token = kubeToken("felix:operator")
	_, _, err := operator.CreateStream(n.ctx(), admin.StreamSpec{Name: brokertest.Named("owned"), Owner: admin.Owner{Namespace: "team", Name: "orders", UID: "1"}}, "")
	testkit.Must(t, err)
	socket, err := net.Dial("tcp", n.broker.KafkaAddr().String())
	testkit.Must(t, err)
	defer socket.Close()
	consumer := &rawConn{Conn: socket, t: t}
	wantCode(t, consumer.authenticate("PLAIN", "\x00dev\x00"+kubeToken("dev:app")).ErrorCode, nil)
	s, full := consumer.openSession(fetchRequest("owned", 0, 0))
	equal(t, "full response", s.news(full), "owned/0 0..0")
	c.allow(false, permission)
	time.Sleep(2 * ttl) // the decision expires
	equal(t, "news without the permission", s.news(s.poll(0)), "owned/0 TOPIC_AUTHORIZATION_FAILED")
}
