package felix

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/text/term"
)

// describeStateMemory lists the memory of the shards' state by kind, largest first. It returns "" if there is no state.
func describeStateMemory(shards []admin.Shard) string {
	sizes := make(map[string]uint64)
	for _, sh := range shards {
		for kind, n := range sh.StateBytes {
			sizes[kind] += uint64(max(n, 0))
		}
	}
	parts := slices.SortedFunc(maps.Keys(sizes), func(a, b string) int { return cmp.Or(cmp.Compare(sizes[b], sizes[a]), cmp.Compare(a, b)) })
	words := strings.NewReplacer("_ids", " IDs", "kafka", "Kafka", "_", " ")
	for i, kind := range parts {
		parts[i] = words.Replace(kind) + " " + term.Bytes(sizes[kind])
	}
	return strings.Join(parts, ", ")
}
