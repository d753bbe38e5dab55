package clients

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestCheckingADeletionDoesNotCreateTheTopic(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		c := f.login("n1", f.Token)
		wantCode(t, c.metadata("t").Topics[0].ErrorCode, nil)
		wantCode(t, call[*kmsg.DeleteTopicsResponse](c, &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{"t"}}).Topics[0].ErrorCode, nil)
		wantCode(t, c.metadata("t").Topics[0].ErrorCode, kerr.UnknownTopicOrPartition)
		wantCode(t, c.metadata("t").Topics[0].ErrorCode, nil) // a producer's retry
	}, autoCreate)
}
