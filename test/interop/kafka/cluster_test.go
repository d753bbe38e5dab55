//go:build kafka && kafkapeers

package kafka

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/proc"
)

// peerCluster is three Felix or Apache Kafka brokers, each in its own rack.
type peerCluster struct {
	addrs []string
	kill  func(broker int)
	tls   *tls.Config // nil without TLS and SASL
	token string
}

// javaSettings returns the NAME=VALUE settings that connect a Java client.
func (c testCluster) javaSettings() []string {
	return []string{
		"bootstrap.servers=" + strings.Join(c.addrs, ","), "security.protocol=SASL_SSL", "sasl.mechanism=PLAIN",
		"ssl.truststore.type=PEM", "ssl.truststore.location=" + c.caFile,
		fmt.Sprintf(`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="dev" password=%q;`, c.token),
	}
}

func (c testCluster) transcript(t *testing.T) *transcript {
	t.Helper()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(testkit.ReadFile(t, c.caFile))
	return newClusterTranscript(t, c.addrs[0], &peerCluster{
		addrs: c.addrs, kill: func(i int) { c.brokers[i].Kill() }, tls: &tls.Config{RootCAs: roots, ServerName: "localhost"}, token: c.token,
	})
}

// apacheClusterProperties gives every topic three replicas, and all groups one coordinator, as in Felix.
const apacheClusterProperties = `process.roles=broker,controller
node.id=%d
broker.rack=%s
controller.quorum.voters=%s
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://%s,CONTROLLER://%s
log.dirs=%s
log.cleaner.dedupe.buffer.size=2097152
default.replication.factor=3
min.insync.replicas=2
offsets.topic.num.partitions=1
transaction.state.log.num.partitions=1
group.initial.rebalance.delay.ms=0
`

func startApacheCluster(t *testing.T) *transcript {
	t.Helper()
	var addrs, controllers, voters []string
	for i := range 3 {
		addrs = append(addrs, strings.Replace(testkit.FreeAddr(t), "127.0.0.1", "localhost", 1))
		controllers = append(controllers, testkit.FreeAddr(t))
		voters = append(voters, fmt.Sprint(i, "@", controllers[i]))
	}
	var brokers []*proc.Process
	for i, addr := range addrs {
		properties := fmt.Sprintf(apacheClusterProperties, i, rackOf(i), strings.Join(voters, ","), addr, controllers[i], t.TempDir())
		brokers = append(brokers, launchApacheKafka(t, writeFile(t, "server.properties", properties)))
	}
	for _, addr := range addrs {
		awaitBroker(t, addr)
	}
	return newClusterTranscript(t, addrs[0], &peerCluster{addrs: addrs, kill: func(i int) { brokers[i].Kill() }})
}

// connectTo returns an authenticated connection to one broker of the cluster.
func (s *transcript) connectTo(addr string) connection {
	raw, err := net.Dial("tcp", addr)
	testkit.Must(s.t, err)
	s.t.Cleanup(func() { raw.Close() })
	if s.cluster.tls == nil {
		return connection{s, raw}
	}
	c := connection{s, tls.Client(raw, s.cluster.tls)}
	c.do("", &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"})
	login := c.do("", &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00dev\x00" + s.cluster.token)})
	testkit.Must(s.t, kerr.ErrorForCode(as[*kmsg.SASLAuthenticateResponse](s.t, login).ErrorCode))
	return c
}

// kill ends the broker at addr, and returns the addresses of the others.
func (s *transcript) kill(addr string) (live []string) {
	s.cluster.kill(slices.Index(s.cluster.addrs, addr))
	live = without(s.cluster.addrs, addr)
	s.addr = live[0]
	return live
}

func without(addrs []string, addr string) []string {
	return slices.DeleteFunc(slices.Clone(addrs), func(a string) bool { return a == addr })
}

// leader returns the address of a partition's leader, or the transcript's broker if there is none.
func (c connection) leader(topic string, partition int32) string {
	resp := as[*kmsg.MetadataResponse](c.t, c.do("", metadata(false, topic)))
	for _, p := range resp.Topics[0].Partitions {
		for _, b := range resp.Brokers {
			if p.Partition == partition && b.NodeID == p.Leader {
				return fmt.Sprint(b.Host, ":", b.Port)
			}
		}
	}
	return c.addr
}

// coordinator returns the address of the coordinator for a key type, or the transcript's broker if the type is not
// supported.
func (c connection) coordinator(keyType int8) (addr string) {
	addr = c.addr
	testkit.Retry(c.t, "a coordinator exists", 100*time.Millisecond, func(context.Context) error {
		r := as[*kmsg.FindCoordinatorResponse](c.t, c.do("", &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: "any", CoordinatorType: keyType}))
		if err := kerr.ErrorForCode(r.ErrorCode); kerr.IsRetriable(err) {
			return err
		}
		if r.ErrorCode == 0 {
			addr = fmt.Sprint(r.Host, ":", r.Port)
		}
		return nil
	})
	return addr
}

// routedConn sends each request to the broker that a client would choose. Group and admin requests go to the
// transcript's broker.
type routedConn struct {
	net.Conn // of the last request

	script *transcript
	open   map[string]connection // by address
}

func (r *routedConn) at(addr string) connection {
	if _, ok := r.open[addr]; !ok {
		r.open[addr] = r.script.connectTo(addr)
	}
	return r.open[addr]
}

func (r *routedConn) selectBroker(req kmsg.Request) {
	addr := r.script.addr
	c := r.at(addr)
	switch req := req.(type) {
	case *kmsg.ProduceRequest:
		addr = c.leader(req.Topics[0].Topic, req.Topics[0].Partitions[0].Partition)
	case *kmsg.ListOffsetsRequest:
		addr = c.leader(req.Topics[0].Topic, req.Topics[0].Partitions[0].Partition)
	case *kmsg.DeleteRecordsRequest:
		addr = c.leader(req.Topics[0].Topic, req.Topics[0].Partitions[0].Partition)
	case *kmsg.FetchRequest:
		if len(req.Topics) > 0 {
			addr = c.leader(req.Topics[0].Topic, req.Topics[0].Partitions[0].Partition)
		}
	case *kmsg.InitProducerIDRequest:
		if req.TransactionalID != nil {
			addr = c.coordinator(1)
		}
	}
	r.Conn = r.at(addr).Conn
}
