package catalog

// fifoItemBytes estimates the heap of a fifoItem and its two tree nodes, without the data that they reference.
const fifoItemBytes = 224

// HistoryBytes estimates the memory of the parts of the catalog that grow with history, by name.
func (s *State) HistoryBytes() map[string]int64 {
	var tombstones, incarnations, removed int
	for item := range s.tombstones.byAge.values() {
		tombstones += fifoItemBytes + 2*len(item.key) + 8*len(item.value.floors) + len(item.value.superseded.Source)
	}
	for item := range s.deletedIncarnations.byAge.values() {
		incarnations += fifoItemBytes + len(item.key)
	}
	for _, id := range s.removedInstances {
		removed += len(id.Node) + len(id.Instance)
	}
	return map[string]int64{
		"tombstones": int64(tombstones), "deleted_incarnations": int64(incarnations), "removed_brokers": int64(removed),
		"kafka_members": int64(s.kafkaGroups.bytes), "revocations": s.revocations.bytes() + s.revocations.signOutBytes(),
	}
}
