package clusterops

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/text/term"
	"felix.dev/felix/internal/text/usertext"
)

// Drain returns a Request that starts to drain a broker.
func Drain(node string) Request {
	return Change(func(ctx context.Context, c *admin.Client, id string) error { return c.DrainBroker(ctx, node, id) })
}

// Undrain returns a Request that returns a broker to service.
func Undrain(node string) Request {
	return Change(func(ctx context.Context, c *admin.Client, id string) error { return c.UndrainBroker(ctx, node, id) })
}

// Warn prints a warning unless it is empty, and reports whether it did.
func Warn(w io.Writer, warning string) bool {
	if warning != "" {
		fmt.Fprintln(w, warning)
	}
	return warning != ""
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

// DrainProgress describes a broker's remaining assignments and the first obstacles to moving them. It also returns the
// number of further obstacles, and whether the broker is empty or has left the cluster.
func DrainProgress(st *admin.ClusterStatus, node string) (line string, omitted int, done bool) {
	b := FindBroker(st, node)
	if b == nil || !b.Holds() {
		return "", 0, true
	}
	obstacles := slices.Clone(b.DrainBlocked)
	for i := range st.Groups {
		switch g := &st.Groups[i]; {
		case !HasMember(g, node):
		case g.Group == 0 && g.Leader != "" && !b.Voter: // a drained broker remains a learner of the metadata group
		case g.Next != "":
			obstacles = append(obstacles, fmt.Sprintf("group %d: %s", g.Group, g.Next))
		case g.Leader == "":
			obstacles = append(obstacles, fmt.Sprintf("group %d has no leader: check that a majority of its replicas is running", g.Group))
		}
	}
	for _, m := range st.Moves {
		switch to := FindBroker(st, m.To); {
		case m.From != node:
		case to != nil && !to.Up:
			obstacles = append(obstacles, Shard(m.Name, m.Shard)+": its destination "+m.To+" is unreachable")
		case m.Problem != "":
			obstacles = append(obstacles, Shard(m.Name, m.Shard)+": "+m.Problem)
		}
	}
	const maxShown = 3
	shown := min(len(obstacles), maxShown)
	parts := append([]string{node + " still has " + assignmentsText(b)}, obstacles[:shown]...)
	return strings.Join(parts, "; "), len(obstacles) - shown, false
}

func assignmentsText(b *admin.ClusterBroker) string {
	var parts []string
	for _, c := range []struct {
		n    int
		what string
	}{{b.Replicas, "replica"}, {b.Leads, "leadership"}, {b.Shards, "shard"}} {
		if c.n > 0 {
			parts = append(parts, term.Plural(c.n, c.what))
		}
	}
	if b.Voter {
		parts = append(parts, "a vote in the metadata group")
	}
	return strings.Join(parts, ", ")
}
