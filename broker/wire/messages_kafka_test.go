package wire

import (
	"reflect"
	"testing"
)

var _ = examples(
	&KafkaGroup{TenantID: "t", Namespace: "n", Group: "g", Op: KafkaJoin, Member: KafkaMember{ID: "m"}, Protocols: []KafkaBlob{{"range", []byte{1}}}},
	&KafkaGroupResult{Code: 27, Info: KafkaGroupInfo{Group: "g", Members: []KafkaMember{{ID: "m"}}}, Fence: KafkaFence{1, 2}},
	&KafkaOffsetCommit{GroupRef: exampleGroup, Offset: -1, Metadata: []byte("m"), Fence: KafkaFence{1, 2}},
	&KafkaOffsetFetch{exampleGroup},
	&KafkaOffsetDelete{exampleGroup},
	&KafkaOffsetSweep{StreamRef: exampleGroup.StreamRef, Expire: true, Active: []string{"g"}},
	&KafkaOffsets{Offsets: []KafkaOffset{{Group: "g"}}},
	&KafkaTopicList{TenantID: "t", Namespace: "n"},
	&KafkaTopics{Topics: []KafkaTopic{{"s", 2, "i"}}},
)

// Brokers and relays of different releases exchange these bytes.
func TestKafkaMessagesGolden(t *testing.T) {
	const shard, view = `"tenant_id":"t","namespace":"n","stream":"s","shard":0,`, `{"type":"shard_bounds_view","oldest":0,"end":0,"mark":0,"request_id":0,`
	ref := StreamRef{TenantID: "t", Namespace: "n", Stream: "s"}
	for _, tc := range []struct {
		message Message
		golden  string
	}{
		{&ShardBounds{StreamRef: ref, SearchMillis: new(int64(0))}, `{"type":"shard_bounds",` + shard + `"request_id":0,"search_ms":0}`},
		{&ShardBounds{StreamRef: ref, Offset: 9, SearchMillis: new(int64(-3))}, `{"type":"shard_bounds",` + shard + `"offset":9,"request_id":0,"search_ms":-3}`},
		{&ShardBoundsView{Match: &TimestampMatch{}}, view + `"match":{}}`},
		{&ShardBoundsView{Match: &TimestampMatch{Pending: true}}, view + `"match":{"pending":true}}`},
		{&ShardBoundsView{Match: &TimestampMatch{Found: true, Offset: 4, Millis: 7}}, view + `"match":{"found":true,"offset":4,"timestamp_ms":7}}`},
		{&KafkaOffsetCommit{GroupRef: GroupRef{StreamRef: ref, Group: "g"}, RetentionMS: 5}, `{"type":"kafka_offset_commit",` + shard + `"group":"g","offset":0,"retention_ms":5}`},
	} {
		if got := string(AppendMessage(nil, tc.message)[HeaderLen:]); got != tc.golden {
			t.Errorf("encode: got %s, want %s", got, tc.golden)
		}
		if got, err := DecodeMessage([]byte(tc.golden)); err != nil || !reflect.DeepEqual(got, tc.message) {
			t.Errorf("decode %s: got %+v and error %v, want %+v", tc.golden, got, err, tc.message)
		}
	}
}
