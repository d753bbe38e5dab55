package kafka

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// requeriesStalePartitions reports whether the client software that ApiVersions names is librdkafka 2.4 or a later 2.x.
// Other clients give up a partition whose OffsetFetch fails with STALE_MEMBER_EPOCH.
func requeriesStalePartitions(name, version string) bool {
	if _, library, isBinding := strings.Cut(version, "-rdkafka-"); isBinding {
		version = library
	} else if name != "librdkafka" {
		return false
	}
	var minor int
	_, err := fmt.Sscanf(strings.TrimPrefix(version, "v"), "2.%d", &minor)
	return err == nil && minor >= 4
}

// releaseReadablePartitions changes the code of unavailable partitions if the response also has an offset. After
// UNSTABLE_OFFSET_COMMIT, librdkafka repeats the whole request and starts no partition. After STALE_MEMBER_EPOCH, it starts
// the readable ones and asks again for the others. That request has no offset, so librdkafka retries it with a backoff.
func releaseReadablePartitions(topics []kmsg.OffsetFetchResponseTopic) {
	var unstable []*int16
	readable := false
	for _, t := range topics {
		for i := range t.Partitions {
			code := &t.Partitions[i].ErrorCode
			if readable = readable || *code == 0; *code == kerr.UnstableOffsetCommit.Code {
				unstable = append(unstable, code)
			}
		}
	}
	for _, code := range unstable {
		if readable {
			*code = kerr.StaleMemberEpoch.Code
		}
	}
}
