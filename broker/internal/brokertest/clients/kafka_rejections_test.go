package clients

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
)

func TestHiddenRejectionsAreLoggedOnceAMinute(t *testing.T) {
	testkit.Raced(t)
	logged, count := captureLog(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 1)
		for minute := 1; minute <= 2; minute++ {
			for range 3 {
				m := f.groupMember("n1", f.Token)
				call[*kmsg.FindCoordinatorResponse](m.rawConn, &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorType: 1, CoordinatorKey: "tx"})
				call[*kmsg.InitProducerIDResponse](m.rawConn, &kmsg.InitProducerIDRequest{Version: 4, TransactionalID: new("tx")})
				m.produce("orders", []byte("short"), kerr.InvalidRecord)
				m.produce("missing", one("a"), kerr.UnknownTopicOrPartition)
				wantCode(t, m.heartbeat(), kerr.UnknownMemberID)
				m.sessionMS = 10
				wantCode(t, m.requestID("orders"), kerr.InvalidSessionTimeout)
				wantCode(t, f.groupMember("n1", f.Mint("stream.read:*")).requestID("orders"), kerr.GroupAuthorizationFailed)
			}
			for text, lines := range map[string]int{
				"does not support transactions": 2, "exactly one record batch": 1, "session timeout must be": 1,
				"code=GROUP_AUTHORIZATION_FAILED": 1, "rejected a Kafka": 5, "tenant=dev namespace=default topic=orders": 1,
			} {
				equal(t, "lines with "+text, count(text), lines*minute)
			}
			time.Sleep(time.Minute)
		}
	}, logged)
}

func TestDistinctRejectionsAreLimitedForEachRequestType(t *testing.T) {
	testkit.Raced(t)
	logged, count := captureLog(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		c, long := f.login("n1", f.Token), strings.Repeat("x", 10_000)
		for i := range 50 {
			c.produce(strconv.Itoa(i)+long, one("a"), kerr.InvalidTopicException)
		}
		call[*kmsg.InitProducerIDResponse](c, &kmsg.InitProducerIDRequest{Version: 4, TransactionalID: new("tx")})
		equal(t, "lines about Produce", count("rejected a Kafka Produce request"), 20)
		equal(t, "lines with a whole name", count(long), 0)
		equal(t, "lines about transactions", count("does not support transactions"), 1)
	}, logged)
}

func TestInvalidValueOfAnIgnoredSettingIsLogged(t *testing.T) {
	testkit.Raced(t)
	logged, count := captureLog(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 1, func(s *admin.StreamSpec) { s.Durability = "Memory" })
		c := f.login("n1", f.Token)
		for warnings, setting := range [][2]string{{"segment.ms", "5"}, {"segment.ms", "soon"}, {"compression.type", "rar"}, {"delete.retention.ms", "-5"}} {
			resp := call[*kmsg.AlterConfigsResponse](c, &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t", Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: setting[0], Value: &setting[1]}},
			}}})
			wantCode(t, resp.Resources[0].ErrorCode, nil)
			equal(t, "warnings after "+setting[0]+"="+setting[1], count("ignored an invalid value"), warnings)
		}
	}, logged)
}

func TestClosedConnectionsAreLoggedOnceAMinute(t *testing.T) {
	logged, count := captureLog(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		for minute := 1; minute <= 2; minute++ {
			for range 2 {
				for _, req := range []kmsg.Request{&kmsg.FetchRequest{Version: 3}, &kmsg.ConsumerGroupHeartbeatRequest{}} {
					c := f.login("n1", f.Token)
					c.send(req)
					c.wantClosed()
				}
				f.dial("n1").authenticate("PLAIN", "\x00dev\x00wrong")
				testkit.Must(t, f.login("n1", f.Token).Close())
				f.dial("n1").wantClosed()
			}
			for text, lines := range map[string]int{
				"version 3 of Fetch is not supported": 1, "ConsumerGroupHeartbeat (68) is not supported": 1, "not valid for tenant": 1,
				"did not authenticate": 1, `level=WARN msg="closing a Kafka connection"`: 4,
			} {
				equal(t, "lines with "+text, count(text), lines*minute)
			}
			time.Sleep(time.Minute)
		}
	}, logged)
}
