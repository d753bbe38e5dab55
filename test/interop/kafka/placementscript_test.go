//go:build kafka && kafkapeers

package kafka

import "github.com/twmb/franz-go/pkg/kmsg"

func (c connection) placementScript() {
	c.do("all", &kmsg.ListPartitionReassignmentsRequest{TimeoutMillis: 60_000})
	c.do("unclean", &kmsg.ElectLeadersRequest{ElectionType: 1, TimeoutMillis: 60_000, Topics: []kmsg.ElectLeadersRequestTopic{
		{Topic: "automatic", Partitions: []int32{0, 7}}, {Topic: "missing", Partitions: []int32{0}},
	}})
}
