package replica

import (
	"fmt"
	"slices"
	"strings"
)

// The text of a sourcesError has at most maxListedSources causes, each of which is cut after maxCauseBytes.
const maxListedSources, maxCauseBytes = 8, 480

// sources returns the brokers to fetch from, in order. sender is the leader whose snapshot is being installed, or empty.
//
// The preferred source comes first, so an unreachable broker costs one timeout instead of one per shard. A replica
// cannot vote during an install, so those timeouts can leave the group without a leader.
func (g *Group) sources(sender string) []string {
	nodes := slices.Clone(g.cfg.Peers())
	if sender != "" && !slices.Contains(nodes, sender) { // the catalog can lag
		nodes = append(nodes, sender)
	}
	if preferred := g.preferredSource.Load(); preferred != nil {
		if i := slices.Index(nodes, *preferred); i > 0 {
			nodes[0], nodes[i] = nodes[i], nodes[0]
		}
	}
	return nodes
}

// preferSource makes the following fetches try node first.
func (g *Group) preferSource(node string) { g.preferredSource.Store(&node) }

// sourcesError has the error of each source that a fetch tried, in order.
type sourcesError struct{ causes []error }

func (e *sourcesError) add(err error) { e.causes = append(e.causes, err) }

// or returns e, or fallback if no source was tried.
func (e *sourcesError) or(fallback error) error {
	if len(e.causes) == 0 {
		return fallback
	}
	return e
}

func (e *sourcesError) Error() string {
	var texts []string
	for _, err := range e.causes[:min(len(e.causes), maxListedSources)] {
		text := err.Error()
		if len(text) > maxCauseBytes {
			text = strings.ToValidUTF8(text[:maxCauseBytes], "") + "..."
		}
		texts = append(texts, text)
	}
	if omitted := len(e.causes) - len(texts); omitted > 0 {
		texts = append(texts, fmt.Sprintf("and %d more", omitted))
	}
	return strings.Join(texts, "; ")
}

// Unwrap returns the last error, which ended the fetch.
func (e *sourcesError) Unwrap() error { return e.causes[len(e.causes)-1] }
