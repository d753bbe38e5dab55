package clients

import (
	"testing"
)

func TestRelayFindsATopicWhileAnUpstreamBrokerIsUnresponsive(t *testing.T) {
	simulateKafka(t, 2, func(t *testing.T, f *kafkaFixture) {
		f.createStream("used", 1)
		f.createStream("unused", 1)
		f.AddRelay("relay", f.Nodes(), withKafka).Start()
		c := f.login("relay", f.Token)
		wantCode(t, c.metadata("used").Topics[0].ErrorCode, nil)
		connected := "n1"
		if f.Net.Bytes("n2", "relay") > f.Net.Bytes("n1", "relay") {
			connected = "n2"
		}
		f.Net.Cut("relay", connected)
		wantCode(t, c.metadata("unused").Topics[0].ErrorCode, nil)
	})
}
