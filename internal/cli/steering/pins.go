package steering

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/text/usertext"
)

// Temporary is the warning for a transfer whose leader could not be pinned.
const Temporary = "warning: the cluster will return the group to its preferred leader shortly, " +
	"because leaders can be pinned only after all brokers are upgraded and the upgrade is finalized"

// TransferAndPin transfers a group's leadership and pins it. If the cluster does not support pins yet, it only
// transfers the leadership and returns false.
func TransferAndPin(ctx context.Context, c *admin.Client, group uint32, to string) (pinned bool, err error) {
	id := rand.Text()
	err = c.PinLeader(ctx, group, to, id)
	// An older broker reports the unknown route as not found. For an unknown group, the transfer returns that error again.
	if e, ok := errors.AsType[*admin.Error](err); ok && (e.Code == admin.CodeNotFound || e.Detail != nil && e.Detail.Reason == "not_finalized") {
		return false, c.TransferLeader(ctx, group, to, id)
	}
	return err == nil, err
}

// Pin is a pinned leader or shard.
type Pin struct {
	Group  uint32
	Stream admin.Name // zero for a leader
	Shard  uint32
	Node   string
}

// String names what is pinned.
func (p Pin) String() string {
	if p.Stream == (admin.Name{}) {
		return fmt.Sprintf("leader of group %d", p.Group)
	}
	return Shard(p.Stream, p.Shard)
}

// Fields returns the pin's form in JSON output.
func (p Pin) Fields() map[string]any {
	out := map[string]any{"group": p.Group}
	if p.Stream != (admin.Name{}) {
		out = map[string]any{"tenant": p.Stream.Tenant, "namespace": p.Stream.Namespace, "stream": p.Stream.Stream, "shard": p.Shard}
	}
	if p.Node != "" {
		out["node"] = p.Node
	}
	return out
}

// Unpinned returns the JSON output and the text output for removed pins. before is the status before their removal.
func Unpinned(before *admin.ClusterStatus, pins []Pin) (fields []map[string]any, text string) {
	fields, lines, listed := []map[string]any{}, make([]string, len(pins)), Pins(before)
	for i, p := range pins {
		mayBeOmitted := p.Stream != (admin.Name{}) && len(before.PinnedShards) >= admin.MaxPinnedShards
		if !mayBeOmitted && !slices.ContainsFunc(listed, func(q Pin) bool { return q.Group == p.Group && q.Stream == p.Stream && q.Shard == p.Shard }) {
			lines[i] = usertext.Escape(p.String() + " was not pinned")
			continue
		}
		fields, lines[i] = append(fields, p.Fields()), usertext.Escape("unpinned "+p.String())
	}
	return fields, cmp.Or(strings.Join(lines, "\n"), "nothing is pinned")
}

// Pins returns the pins that a status lists, starting with the leaders.
func Pins(st *admin.ClusterStatus) (pins []Pin) {
	for i := range st.Groups {
		if g := &st.Groups[i]; g.Pin != "" {
			pins = append(pins, Pin{Group: g.Group, Node: g.Pin})
		}
	}
	for _, s := range st.PinnedShards {
		pins = append(pins, Pin{Stream: s.Name, Shard: s.Shard, Node: s.Node})
	}
	return pins
}

// Set pins the leader or shard to its current broker.
func (p Pin) Set(ctx context.Context, c *admin.Client) error {
	if p.Stream == (admin.Name{}) {
		return c.PinLeader(ctx, p.Group, "", rand.Text())
	}
	return c.PinShard(ctx, p.Stream, p.Shard, admin.PinRequest{RequestID: rand.Text()})
}

// Remove removes the pin.
func (p Pin) Remove(ctx context.Context, c *admin.Client) error {
	if p.Stream == (admin.Name{}) {
		return c.UnpinLeader(ctx, p.Group, rand.Text())
	}
	return c.UnpinShard(ctx, p.Stream, p.Shard, rand.Text())
}

// MoveProgress describes the move of a shard to the broker of its pin, and reports whether the move has ended. If it
// was cancelled, or the stream was deleted, the error is not nil.
func MoveProgress(st *admin.ClusterStatus, p Pin) (line string, done bool, err error) {
	for _, m := range st.Moves {
		if m.Name == p.Stream && m.Shard == p.Shard && m.To == p.Node {
			line = fmt.Sprintf("%s is moving from %s to %s", p, m.From, m.To)
			return usertext.Escape(strings.TrimSuffix(line+": "+m.Problem, ": ")), false, nil
		}
	}
	for _, s := range st.PinnedShards {
		if s.Name == p.Stream && s.Shard == p.Shard && s.Node == p.Node {
			return "", true, nil
		}
	}
	if len(st.PinnedShards) >= admin.MaxPinnedShards { // the list may omit the pin
		return "", true, nil
	}
	return "", true, fmt.Errorf("%s is no longer pinned to %s: the move was cancelled, the pin was removed, or the stream was deleted", p, p.Node)
}

// DrainWarning returns a warning about the records that draining a broker discards, or "" if there are none.
func DrainWarning(b *admin.ClusterBroker) string {
	if b == nil || b.MemoryShards == 0 {
		return ""
	}
	shards, streams := fmt.Sprintf("%d Memory shards", b.MemoryShards), strings.Join(b.MemoryStreams, ", ")
	if b.MemoryShards == 1 {
		shards = "1 Memory shard"
	}
	if len(b.MemoryStreams) >= admin.MaxMemoryStreams {
		streams = "streams such as " + streams
	}
	return usertext.Escape(fmt.Sprintf("warning: draining %s discards the records in %s of %s", b.Node, shards, streams))
}

// ReplicationWarning returns a warning if draining a broker leaves too few brokers for the replication factor, or "".
func ReplicationWarning(st *admin.ClusterStatus, node string) string {
	remaining, hasReplicas := 0, false
	for i := range st.Brokers {
		if b := &st.Brokers[i]; b.Node == node {
			hasReplicas = b.Replicas > 0
		} else if !b.Draining {
			remaining++
		}
	}
	if !hasReplicas || remaining == 0 || remaining >= st.Replicas {
		return ""
	}
	return usertext.Escape(fmt.Sprintf("warning: draining %s leaves each Raft group with %d of %d replicas, so it tolerates fewer failures", node, remaining, st.Replicas))
}

// IsYes reports whether a line of input confirms a question.
func IsYes(answer string) bool {
	answer = strings.ToLower(strings.TrimSpace(answer))
	return answer == "y" || answer == "yes"
}
