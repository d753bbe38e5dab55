package statemem

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// FullError rejects a command that would add state. The command had no effect.
type FullError struct {
	// Node is the broker that lacks memory. It may be a follower.
	Node string
	Demand
	Usage
}

// Error names the three largest kinds of state. It names no stream or tenant, because the client may lack permission to
// list them.
func (e *FullError) Error() string {
	var largest []kind
	for k := range numKinds {
		if e.Kinds[kinds[k].name] > 0 {
			largest = append(largest, k)
		}
	}
	slices.SortStableFunc(largest, func(a, b kind) int { return cmp.Compare(e.Kinds[kinds[b].name], e.Kinds[kinds[a].name]) })
	var parts []string
	for _, k := range largest[:min(len(largest), 3)] {
		parts = append(parts, kinds[k].noun+" "+size(e.Kinds[kinds[k].name]))
	}
	use, remedy := size(e.Used)+" of "+size(e.Limit)+" in use", "delete keys, caches or streams"
	if len(parts) > 0 {
		use, remedy = use+": "+strings.Join(parts, ", "), kinds[largest[0]].remedy
	}
	if e.Tenant > 0 {
		use += fmt.Sprintf("; this stream or cache uses %s and its tenant %s", size(e.Stream), size(e.Tenant))
	}
	return fmt.Sprintf("%s has no memory for %s more of shard state (%s); %s, or raise the broker's memory limit",
		brokerName(e.Node), size(e.Need), use, remedy)
}

// LoadError reports that a shard's stored state does not fit in memory. The state is intact on disk.
type LoadError struct {
	Node string
	// Need is a lower bound of the state's memory. Used is the memory of the broker's other stored data.
	Need, Used, Limit int64
}

func (e *LoadError) Error() string {
	return fmt.Sprintf("%s has no memory to load the shard's state, which needs at least %s (%s of %s in use)",
		brokerName(e.Node), size(e.Need), size(e.Used), size(e.Limit))
}

// WALError rejects a write that would enlarge a write-ahead log which cannot shrink.
type WALError struct {
	// Node is the broker with that log. It may be a follower.
	Node string
}

func (e *WALError) Error() string {
	return "the write-ahead log of " + brokerName(e.Node) + " is full, because its Raft snapshots fail or a shard's state does not fit in its memory; " +
		"see 'felix cluster status', then repair the disk, raise that broker's memory limit, or delete caches or streams"
}

// NotLoaded reports whether err is or wraps a *LoadError.
func NotLoaded(err error) bool {
	_, ok := errors.AsType[*LoadError](err)
	return ok
}

func brokerName(node string) string {
	if node == "" {
		return "the broker"
	}
	return "broker " + node
}

func size(n int64) string {
	if n < 1<<20 {
		return fmt.Sprintf("%d bytes", n)
	}
	return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20))
}
