package auth

import (
	"strings"
	"testing"
)

func TestCacheGrants(t *testing.T) {
	for _, c := range []struct {
		resource, key string
		prefix, want  bool
	}{
		{"cache:t/n/c", "a/b", false, true},
		{"cache:t/*", "", true, true},
		{"stream:t/*", "k", false, false},
		{"cache:t/n/c/k", "k", false, true},
		{"cache:t/n/c/k", "kk", false, false},
		{"cache:t/n/c/k", "k", true, false},
		{"cache:t/n/c/a/*", "a/b", false, true},
		{"cache:t/n/c/a/*", "a/b", true, true},
		{"cache:t/n/c/a/*", "a", true, false},
		{"cache:t/n/c/a*b", "axb", false, false},
		{"cache:t/n/c/a*b", "a*b", false, true},
		{"cache:t/*/other", "other", false, false},
		{"cache:t/*/other/k", "other/k", false, false},
	} {
		p := NewPrincipal("s", "t", []string{"cache.read:" + c.resource})
		if d, _ := p.DecideCache(t.Context(), CacheRead, Stream{"t", "n", "c"}, c.key, c.prefix); d.Allowed != c.want {
			t.Errorf("%+v: got %v", c, d.Allowed)
		}
	}
	if NewPrincipal("s", "t", []string{"cache.manage:cache:t/n/c/k*"}).AllowsStream(CacheManage, "t", "n", "c") {
		t.Error("a grant on keys covers the whole cache")
	}
	if d, _ := NewPrincipal("s", "u", []string{"cache.read:*"}).DecideCache(t.Context(), CacheRead, Stream{"t", "n", "c"}, "k", false); d.Allowed {
		t.Error("a grant covers another tenant")
	}
}

func TestGroupGrantsNarrowStreamGrants(t *testing.T) {
	for _, c := range []struct {
		permissions, group string
		want               bool
	}{
		{"stream.subscribe:* group.consume:group:t/n/s/a", "a", true},
		{"stream.subscribe:* group.consume:group:t/n/s/a", "b", false},
		{"stream.subscribe:* group.consume:group:t/*-a", "b", false},
		{"stream.subscribe:* group.consume:group:t/n/other/a", "b", true},
		{"stream.subscribe:* group.manage:group:t/n/s/a", "b", true},
		{"group.consume:group:t/*", "b", true},
		{"group.consume:group:t/*/other/a", "other/a", false},
	} {
		p := NewPrincipal("s", "t", strings.Fields(c.permissions))
		if d, _ := p.DecideGroup(t.Context(), GroupConsume, Stream{"t", "n", "s"}, c.group); d.Allowed != c.want {
			t.Errorf("%+v: got %v", c, d.Allowed)
		}
	}
}

func TestTrimAndNodeViewGrants(t *testing.T) {
	for permission, want := range map[string][2]bool{
		"stream.trim:*": {true, false}, "stream.manage:*": {true, false}, "stream.publish:*": {},
		"node.view:cluster:*": {false, true}, "node.view:*": {},
	} {
		p := NewPrincipal("s", "t", []string{permission})
		view, _ := p.DecideNodeView(t.Context())
		if got := [2]bool{p.AllowsStream(StreamTrim, "t", "n", "s"), view.Allowed}; got != want {
			t.Errorf("%s: trim and view are %v", permission, got)
		}
	}
}
