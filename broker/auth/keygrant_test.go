package auth

import (
	"testing"
	"time"
)

var feed = Stream{Tenant: "t", Namespace: "ns", Name: "feed"}

func TestKeyGrantsCoverOnlyTheirKeysAndStream(t *testing.T) {
	p := NewPrincipal("ann", "t", []string{
		"stream.publish:key:t/ns/feed/ann", "stream.publish:key:t/*/f*/rooms/1/*", "stream.publish:key:t/ns/feed/a%2A",
		"stream.publish:key:t/ns/other/*", "stream.publish:key:*/ns/feed/a+b%FF",
	})
	for key, want := range map[string]bool{
		"ann": true, "anna": false, "an": false, "": false, "rooms/1/": true, "rooms/1/x": true, "rooms/1": false,
		"a*": true, "ab": false, "a+b\xff": true, "a b\xff": false,
	} {
		if got := p.GrantedKeys(StreamPublish, feed).Contains([]byte(key)); got != want {
			t.Errorf("key %q: got %v, want %v", key, got, want)
		}
	}
	if p.GrantedKeys(StreamRead, feed) != nil || p.GrantedKeys(StreamPublish, Stream{"u", "ns", "feed"}) != nil {
		t.Error("the grants extend to another action or tenant")
	}
	if p.AllowsStream(StreamPublish, "t", "ns", "other") || p.GrantsOnlyReads() {
		t.Error("a grant by key counts as a grant on the stream, or as a read")
	}
}

func TestInvalidKeyPermissionsAreRejected(t *testing.T) {
	for _, p := range []string{
		"stream.publish:key:t/ns/feed", "stream.publish:key:t/ns/feed/", "stream.publish:key:*", "stream.publish:key:t/ns/feed/a*b",
		"stream.publish:key:t/ns/feed/100%", "stream.subscribe:key:t/ns/feed/ann", "stream.manage:key:t/ns/feed/ann",
	} {
		if CheckPermission(p) == nil {
			t.Errorf("%s is accepted", p)
		}
	}
}

func FuzzEscapedKeyGrantsOnlyItself(f *testing.F) {
	for _, key := range []string{"ann", "*", "a*", "%2A", "a/b c+\xff", "${sub}"} {
		f.Add(key, "ab")
	}
	f.Fuzz(func(t *testing.T, key, other string) {
		_ = CheckPermission("stream.publish:key:" + key) // must not panic
		keys := NewPrincipal("s", "t", []string{"stream.publish:key:t/ns/feed/" + EscapeKey(key)}).GrantedKeys(StreamPublish, feed)
		if keys.Contains([]byte(key)) != (key != "") || other != key && keys.Contains([]byte(other)) {
			t.Errorf("the grant for %q is %+v", key, keys)
		}
	})
}

func TestReadOnlyKeepsOnlyTheReadableKeysOfItsStream(t *testing.T) {
	p := NewPrincipal("ann", "t", []string{"stream.read:key:t/ns/*/ann", "stream.read:key:t/ns/feed/room/*", "stream.publish:key:t/ns/feed/bob"}).
		ReadOnly(feed, time.Now().Add(time.Hour))
	for want, ranges := range map[bool][]keyRange{
		true:  {{"ann", false}, {"room/", true}, {"room/1", true}, {"room/1", false}},
		false: {{"ann", true}, {"anna", false}, {"room", true}, {"", true}, {"bob", false}},
	} {
		for _, r := range ranges {
			if p.GrantedKeys(StreamRead, feed).Covers(r.key, r.prefix) != want {
				t.Errorf("%+v: want %v", r, want)
			}
		}
	}
	if p.AllowsStream(StreamRead, "t", "ns", "feed") || p.GrantedKeys(StreamRead, Stream{"t", "ns", "other"}) != nil || p.GrantedKeys(StreamPublish, feed) != nil {
		t.Error("the principal has more than the keys of its stream")
	}
}
