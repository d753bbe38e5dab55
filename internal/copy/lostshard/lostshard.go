package lostshard

import (
	"fmt"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/rules/oldbroker"
	"felix.dev/felix/internal/text/usertext"
)

// Of returns the lost shards of a stream, which may be nil.
func Of(st *admin.Stream) (shards []uint32) {
	if st == nil {
		return nil
	}
	for i := range st.Shards {
		if k := &st.Shards[i]; k.Reason == admin.ReasonShardLost || oldbroker.LostShard(k.Error) {
			shards = append(shards, k.Shard)
		}
	}
	return shards
}

// Warning returns the text that precedes a change such as "the deletion", or "" if st has no lost shard. The subject is
// the stream's name for the reader.
func Warning(st *admin.Stream, subject, change string) string {
	lost := Of(st)
	if len(lost) == 0 {
		return ""
	}
	return fmt.Sprintf("the lost shards %v of %s cannot return after %s. To get them back, first start their broker on its old volume. Otherwise %s",
		lost, subject, change, usertext.ExportLostShards)
}
