package clusterops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/text/usertext"
)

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

// Set returns a Request that pins the leader or shard to its current broker.
func (p Pin) Set() Request {
	return Change(func(ctx context.Context, c *admin.Client, id string) error {
		if p.Stream == (admin.Name{}) {
			return c.PinLeader(ctx, p.Group, "", id)
		}
		return c.PinShard(ctx, p.Stream, p.Shard, admin.PinRequest{RequestID: id})
	})
}

// Remove returns a Request that removes the pin.
func (p Pin) Remove() Request {
	return Change(func(ctx context.Context, c *admin.Client, id string) error {
		if p.Stream == (admin.Name{}) {
			return c.UnpinLeader(ctx, p.Group, id)
		}
		return c.UnpinShard(ctx, p.Stream, p.Shard, id)
	})
}

// Move returns a Request that moves the shard to p.Node and pins it there. A Memory shard requires dropRecords.
func (p Pin) Move(dropRecords bool) Request {
	return Change(func(ctx context.Context, c *admin.Client, id string) error {
		return c.PinShard(ctx, p.Stream, p.Shard, admin.PinRequest{RequestID: id, To: p.Node, DropRecords: dropRecords})
	})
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
