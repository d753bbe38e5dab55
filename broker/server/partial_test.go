package server

import (
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

func TestPartialFramesAreLimitedAcrossConnections(t *testing.T) { simulate(t, testPartialFrames) }

func testPartialFrames(t *testing.T) {
	a := newFakeAuth()
	for _, home := range []string{"a", "b", "c"} {
		a.tokens[home] = auth.NewJudged(home, testTenant, home, newFakeAuthorizer(publishS))
	}
	// One large frame fills a tenant's share, and two fill the broker's.
	const large = 300 << 10
	h := start(t, func(c *Config) { c.Auth, c.PartialFrameBytes, c.PublishIngressWait = a, 1<<20, 20*time.Millisecond })
	h.memory("s", 1, nil)
	stall := func(home string, want int64) {
		h.dial().authedAs(home, allFlags, allFeatures).write(wire.AppendPublish(nil, publish(1, "s", strings.Repeat("x", large)))[:1000])
		testkit.Eventually(t, "a partial frame", func() bool { return h.server.svc.Usage().PartialFrameBytes/large == want })
	}
	try := func(home string, size int, want wire.Code) {
		t.Helper()
		k := h.dial().authedAs(home, allFlags, allFeatures)
		k.publish(publish(1, "s", strings.Repeat("x", size)))
		if ack := k.ack(); ack.Code != want {
			t.Fatalf("%d bytes from %s: got %+v, want code %d", size, home, ack, want)
		}
		k.publish(publish(2, "s", "small"))
		if ack := k.ack(); !ack.OK {
			t.Fatalf("next publish on the stream: %+v", ack)
		}
	}
	stall("a", 1)
	try("a", large, wire.CodeOverloaded)
	try("b", large, 0)
	stall("b", 2)
	try("c", large, wire.CodeOverloaded)
	try("a", 32<<10, 0)
	time.Sleep(10 * time.Second)
	try("c", large, wire.CodeOverloaded) // evicts the stalled frames
	testkit.Eventually(t, "released memory", func() bool { return h.server.svc.Usage().PartialFrameBytes == 0 })
	try("c", 2<<20, 0) // a frame above the limit passes when it is the only one
}
