package backup

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/rules/oldbroker"
)

// largestShardBytes returns the size of a stream's largest shard, or 0 if its shards have equal shares of the size limit.
func largestShardBytes(st *admin.Stream) (largest int64) {
	if st.ShardMaxBytes == 0 || !hasLog(&st.Spec) {
		return 0
	}
	for i := range st.Shards {
		largest = max(largest, cmp.Or(st.Shards[i].LogBytes, st.ShardMaxBytes)) // a shard that reports no size may be full
	}
	return largest
}

// announceUnequalShards marks every request if a new stream has a shard above its equal share of the size limit. A
// deployment that would trim that shard then rejects the restore before any stream is created. It returns the names of
// those streams.
func announceUnequalShards(plan []streamRestore) (names []string) {
	for i := range plan {
		p := &plan[i]
		limit := p.request.Spec.Retention.MaxBytes
		if !p.skip && p.earlier == nil && limit > 0 && p.LargestShardBytes > limit/int64(max(p.Spec.Shards, 1)) {
			names = append(names, p.Spec.String())
		}
	}
	for i := range plan {
		plan[i].request.UnequalShards = len(names) > 0
	}
	return names
}

// unequalShardsRejection returns an error if err rejects the field that announceUnequalShards sets. Earlier releases
// reject it as unknown.
func unequalShardsRejection(names []string, err error) error {
	e, ok := errors.AsType[*admin.Error](err)
	if !ok || e.Code != admin.CodeInvalidRequest {
		return nil
	}
	hasReason := e.Detail != nil && e.Detail.Reason == admin.ReasonUnequalShards
	if !hasReason && !oldbroker.RejectsField(e.Message, "unequal_shards") {
		return nil
	}
	return fmt.Errorf("the brokers would discard records of %s, because a shard exceeds its equal share of the size limit; "+
		"upgrade them to format version 8 (see 'felix cluster finalize'), or use --no-retention: %w", strings.Join(names, ", "), err)
}
