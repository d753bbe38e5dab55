package auth

import (
	"fmt"
	"slices"
	"strings"
)

// Action is the operation that a permission allows. Unknown actions are never granted.
type Action string

// The supported actions.
const (
	StreamPublish   Action = "stream.publish"
	StreamRead      Action = "stream.read"      // grants no access to consumer groups
	StreamSubscribe Action = "stream.subscribe" // implies stream.read and group.consume
	StreamManage    Action = "stream.manage"    // implies group.manage and stream.trim
	StreamTrim      Action = "stream.trim"
	NodeView        Action = "node.view" // can be granted only on the literal resource cluster:*
	CacheRead       Action = "cache.read"
	CacheWrite      Action = "cache.write"
	CacheManage     Action = "cache.manage"
	GroupConsume    Action = "group.consume"
	GroupManage     Action = "group.manage"
	NamespaceManage Action = "ns.manage"
	TenantManage    Action = "tenant.manage"
)

// impliedBy maps an action to the broader action that implies it on the same stream.
var impliedBy = map[Action]Action{
	StreamRead:   StreamSubscribe,
	GroupConsume: StreamSubscribe,
	GroupManage:  StreamManage,
	StreamTrim:   StreamManage,
}

func isKnownAction(a Action) bool {
	switch a {
	case StreamPublish, StreamRead, StreamSubscribe, StreamManage, CacheRead, CacheWrite, CacheManage,
		GroupConsume, GroupManage, NamespaceManage, TenantManage, StreamTrim, NodeView:
		return true
	}
	return false
}

// StreamResource returns the resource name of a stream, as used in permissions.
func StreamResource(tenant, namespace, stream string) string {
	return "stream:" + tenant + "/" + namespace + "/" + stream
}

// CheckPermission validates an action:resource string for a new token. In a presented token, an invalid permission is
// ignored and does not fail the verification.
func CheckPermission(s string) error {
	action, resource, ok := strings.Cut(s, ":")
	switch {
	case !ok:
		return fmt.Errorf("permission %q: must be action:resource", s)
	case !isKnownAction(Action(action)):
		return fmt.Errorf("permission %q: unknown action %q", s, action)
	case resource == "":
		return fmt.Errorf("permission %q: empty resource", s)
	case Action(action) == NodeView && resource != clusterResource:
		return fmt.Errorf("permission %q: the resource of %s must be %s", s, NodeView, clusterResource)
	case strings.HasPrefix(resource, KeyResourcePrefix):
		if err := checkKeyPermission(Action(action), resource); err != nil {
			return fmt.Errorf("permission %q: %w", s, err)
		}
	}
	return nil
}

// grants are the compiled permissions of a principal. They are immutable.
type grants map[Action][]grant

func compileGrants(perms []string) grants {
	g := make(grants)
	seen := make(map[string]struct{}, len(perms))
	for _, p := range perms {
		if _, dup := seen[p]; dup || CheckPermission(p) != nil {
			continue
		}
		seen[p] = struct{}{}
		action, resource, _ := strings.Cut(p, ":")
		g[Action(action)] = append(g[Action(action)], compileGrant(resource))
	}
	return g
}

// allows reports whether action is granted on resource, directly or through an action that implies it.
func (g grants) allows(action Action, resource string) bool {
	via, isImplied := impliedBy[action]
	if isImplied && strings.HasPrefix(resource, "group:") {
		return g.allowsGroup(action, resource)
	}
	return g.matches(action, resource) || isImplied && g.matches(via, resource)
}

func (g grants) matches(action Action, resource string) bool {
	return slices.ContainsFunc(g[action], func(p grant) bool { return p.match(resource) })
}

// pattern is a resource pattern split at its wildcards. A matching resource starts with first, ends with last and
// contains the middle pieces in order. A wildcard matches any text, so taking the leftmost match of each middle piece
// is sufficient and no backtracking is needed.
type pattern struct {
	first, last string
	middle      []string
	exact       bool // whether the pattern has no wildcard, in which case the first field holds all of it
}

func compilePattern(s string) pattern {
	pieces := strings.Split(s, "*")
	if len(pieces) == 1 {
		return pattern{first: s, exact: true}
	}
	p := pattern{first: pieces[0], last: pieces[len(pieces)-1]}
	for _, m := range pieces[1 : len(pieces)-1] {
		if m != "" { // consecutive wildcards are equivalent to one
			p.middle = append(p.middle, m)
		}
	}
	return p
}

func (p pattern) match(s string) bool {
	if p.exact {
		return s == p.first
	}
	if len(s) < len(p.first)+len(p.last) || !strings.HasPrefix(s, p.first) || !strings.HasSuffix(s, p.last) {
		return false
	}
	s = s[len(p.first) : len(s)-len(p.last)]
	for _, m := range p.middle {
		_, after, ok := strings.Cut(s, m)
		if !ok {
			return false
		}
		s = after
	}
	return true
}
