package auth

import (
	"context"
	"slices"
	"strings"
)

// clusterResource is the only resource on which NodeView can be granted. The asterisk is part of the literal name.
const clusterResource = "cluster:*"

// CacheResource returns the resource name of a cache, as used in permissions.
func CacheResource(tenant, namespace, cache string) string {
	return "cache:" + tenant + "/" + namespace + "/" + cache
}

// OnCache reports whether a is one of the cache actions: CacheRead, CacheWrite or CacheManage.
func (a Action) OnCache() bool { return a == CacheRead || a == CacheWrite || a == CacheManage }

// grant is one permission's resource pattern.
type grant struct {
	pattern

	// scoped reports that the pattern names a cache key or a consumer group. The cache or stream (parent) and the key
	// or group (item) are then matched separately, so that a key with a slash cannot match another cache's pattern.
	scoped bool
	parent pattern
	item   string

	keys *keyRange // the record keys that the resource names; nil for other resources
}

func compileGrant(resource string) grant {
	g := grant{pattern: compilePattern(resource)}
	if parent, item, ok := cutItem(resource); ok {
		g.scoped, g.parent, g.item = true, compilePattern(parent), item
	}
	if strings.HasPrefix(resource, KeyResourcePrefix) {
		if keys, err := parseKeyResource(resource); err == nil {
			g.keys = &keys
		}
	}
	return g
}

// cutItem splits a resource at its third slash, into a cache or stream (parent) and a key or group (item). It returns
// false if the resource has fewer than three slashes.
func cutItem(resource string) (parent, item string, ok bool) {
	parts := strings.SplitN(resource, "/", 4)
	if len(parts) < 4 {
		return "", "", false
	}
	return resource[:len(resource)-len(parts[3])-1], parts[3], true
}

// allowsGroup reports whether action is granted on a resource of the form group:tenant/namespace/stream/group. A grant
// on the stream covers all its groups, unless the principal also has grants on specific groups of that stream.
func (g grants) allowsGroup(action Action, resource string) bool {
	parent, group, ok := cutItem(resource)
	if !ok {
		return g.matches(action, resource)
	}
	narrowed := false
	for _, p := range g[action] {
		switch {
		case !p.scoped:
			if p.match(resource) {
				return true
			}
			narrowed = narrowed || !p.exact && strings.HasPrefix(p.first, "group:") && strings.HasPrefix(parent, p.first)
		case p.parent.match(parent):
			if compilePattern(p.item).match(group) {
				return true
			}
			narrowed = true
		}
	}
	return !narrowed && g.allows(action, "stream:"+strings.TrimPrefix(parent, "group:"))
}

// allowsKey reports whether action is granted on a cache key or, if prefix is set, on all keys that begin with key.
func (g grants) allowsKey(action Action, cache, key string, prefix bool) bool {
	return slices.ContainsFunc(g[action], func(p grant) bool {
		if !p.scoped {
			return p.match(cache)
		}
		granted, isPrefix := strings.CutSuffix(p.item, "*")
		return p.parent.match(cache) && (isPrefix && strings.HasPrefix(key, granted) || !prefix && key == p.item)
	})
}

// GrantedCacheKeys returns the keys of a cache that the principal's grants by key name for an action.
func (p *Principal) GrantedCacheKeys(action Action, cache Stream) (keys RecordKeys) {
	if p == nil || p.Tenant != cache.Tenant {
		return nil
	}
	resource := CacheResource(cache.Tenant, cache.Namespace, cache.Name)
	for _, g := range p.grants[action] {
		if g.scoped && g.parent.match(resource) {
			key, prefix := strings.CutSuffix(g.item, "*")
			keys = append(keys, keyRange{key, prefix})
		}
	}
	return keys
}

// DecideCache authorizes action on a cache key or, if prefix is set, on all keys that begin with key. With prefix, an
// empty key means the whole cache. An external authorizer always decides for the whole cache.
func (p *Principal) DecideCache(ctx context.Context, action Action, cache Stream, key string, prefix bool) (Decision, error) {
	if p.Judged() {
		return p.judge.JudgeStream(ctx, action, cache)
	}
	resource := CacheResource(cache.Tenant, cache.Namespace, cache.Name)
	return Decision{Allowed: p != nil && p.Tenant == cache.Tenant && p.grants.allowsKey(action, resource, key, prefix)}, nil
}

// DecideGroup authorizes action on a consumer group. An external authorizer decides for all groups of the stream.
func (p *Principal) DecideGroup(ctx context.Context, action Action, s Stream, group string) (Decision, error) {
	if p.Judged() {
		return p.judge.JudgeStream(ctx, action, s)
	}
	resource := "group:" + s.Tenant + "/" + s.Namespace + "/" + s.Name + "/" + group
	return Decision{Allowed: p.Allows(action, resource) && p.Tenant == s.Tenant}, nil
}

// DecideNodeView authorizes the NodeView action, which allows inspecting shards and subscriptions.
func (p *Principal) DecideNodeView(ctx context.Context) (Decision, error) {
	if p.Judged() {
		return p.judge.JudgeCluster(ctx, false)
	}
	return Decision{Allowed: p.Allows(NodeView, clusterResource)}, nil
}
