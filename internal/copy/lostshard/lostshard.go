package lostshard

import (
	"fmt"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/rules/oldbroker"
	"felix.dev/felix/internal/text/usertext"
)

// ReturnAdvice says how lost shards return. A description does not show whether an earlier change prevents that.
const ReturnAdvice = "If the stream has not been promoted, demoted or given more shards since the loss, start their broker on their old volume to get them back."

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
	return fmt.Sprintf("the lost shards %v of %s cannot return after %s. %s Otherwise %s", lost, subject, change, ReturnAdvice, usertext.ExportLostShards)
}
