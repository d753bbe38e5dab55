package kafkatest

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// FillSessionCache creates ever smaller fetch sessions until a Felix broker refuses even an empty one. That evicts the
// sessions that are not in use. fetch must send each request on a new connection, and keep that open.
func FillSessionCache(fetch func(*kmsg.FetchRequest) *kmsg.FetchResponse) {
	// Each partition is charged for its topic's name, so a long name makes a small request expensive.
	for nameBytes, partitions := 30_000, 256; ; {
		topic := kmsg.FetchRequestTopic{Topic: strings.Repeat("x", nameBytes)}
		for p := range int32(partitions) {
			topic.Partitions = append(topic.Partitions, kmsg.FetchRequestTopicPartition{Partition: p})
		}
		switch resp := fetch(&kmsg.FetchRequest{Version: 12, ReplicaID: -1, Topics: []kmsg.FetchRequestTopic{topic}}); {
		case resp.SessionID != 0:
		case partitions == 0:
			return
		case partitions == 1 && nameBytes > 1:
			nameBytes, partitions = 1, 16
		default:
			partitions /= 4
		}
	}
}
