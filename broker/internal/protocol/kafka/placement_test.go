package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestElectionIsNeverReportedAsDone(t *testing.T) {
	topic := &kmsg.MetadataResponseTopic{Partitions: []kmsg.MetadataResponseTopicPartition{
		{Leader: 1, Replicas: []int32{1, 2}}, {Leader: 2, Replicas: []int32{1, 2}}, {Leader: -1},
	}}
	for kind, codes := range map[int8][]*kerr.Error{
		preferredElection: {kerr.ElectionNotNeeded, kerr.PreferredLeaderNotAvailable, kerr.PreferredLeaderNotAvailable, kerr.UnknownTopicOrPartition},
		uncleanElection:   {kerr.ElectionNotNeeded, kerr.ElectionNotNeeded, kerr.EligibleLeadersNotAvailable, kerr.UnknownTopicOrPartition},
	} {
		for index, want := range codes {
			if got := electionResult(topic, int32(index), kind).ErrorCode; got != want.Code {
				t.Errorf("election of type %d for partition %d: got %v, want %v", kind, index, kerr.ErrorForCode(got), want)
			}
		}
	}
}
