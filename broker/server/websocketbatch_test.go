package server

import (
	"strings"
	"testing"

	"github.com/gobwas/ws"

	"felix.dev/felix/broker/egress"
	"felix.dev/felix/internal/testkit/wstest"
)

func TestBatchHasAnIDAndAReceiptForEachRecord(t *testing.T) {
	withSockets(t, egress.Config{}, func(_ *testing.T, h *harness) {
		c := authedSocket(h, "good")
		post := func(body string) *wstest.Call {
			return c.start("POST", streamName("s"), "/records?key=k&format=batch", strings.ReplaceAll(body, "}", "}\n"))
		}
		for _, bad := range []struct {
			body   string
			status int
			want   string
		}{
			{``, 400, "empty"},
			{`{"size":1}a{"size":2}b`, 400, "record 1 has size 2"},
			{`{"size":1}ab`, 400, "record 1 must start"},
			{`{"size":-1}`, 400, "record 0 must start"},
			{`{"size":1,"key":"other"}a`, 400, "record 0 must start"},
			{`{"size":1,"id":""}a`, 400, "1 to 255 bytes"},
			{`{"size":1,"id":"a"}a{"size":1}b`, 400, "or none"},
			{`{"size":1}a{"size":1,"id":"b"}b`, 400, "or none"},
			{`{"size":1,"headers":"n"}a`, 400, "NAME=VALUE"},
			{strings.Repeat(`{"size":0}`, 1025), 413, "more than 1024"},
		} {
			c.wantEnd(post(bad.body), bad.status, bad.want)
		}
		c.wantEnd(c.start("POST", streamName("s"), "/records?format=json", "a"), 400, "must be batch")
		c.wantEnd(c.Start(wstest.Request{Op: "POST", Path: socketStreams + "s/records?format=batch", Headers: map[string]string{"Idempotency-Key": "a"}}), 400, "its own id")
		c.wantEnd(post(`{"size":1,"id":"a"}a`), 200, `"records":[{"shard":0,"offset":0}]`)
		c.wantEnd(post(`{"size":1,"id":"a"}a{"size":1,"id":"b","headers":"n=v"}b{"size":1,"id":"b"}c{"size":0,"id":"d"}`), 200,
			`"count":4,"records":[{"shard":0,"offset":0,"duplicate":true},{"shard":0,"offset":1},{"shard":0,"offset":1,"duplicate":true},{"shard":0,"offset":2}]`)
		c.wantEnd(c.start("GET", streamName("s"), "/records", ""), 200, `"key":"k","headers":[{"name":"n","value":"v"}],"payload":"b"`)
	})
}

func TestWriteStartsOnlyAfterItsPredecessorSucceeded(t *testing.T) {
	withSockets(t, egress.Config{}, func(_ *testing.T, h *harness) {
		c := authedSocket(h, "good")
		after := func(id uint32, name string) *wstest.Call {
			return c.Start(wstest.Request{Op: "POST", Path: socketStreams + name + "/records", After: id})
		}
		first := c.post("s", "a")
		second := after(first.ID(), "s")
		failed := after(second.ID(), "absent")
		skipped := after(failed.ID(), "s")
		c.wantEnd(after(skipped.ID(), "s"), 503, "predecessor_failed")
		c.wantEnd(skipped, 503, "predecessor_failed")
		c.wantEnd(second, 200, `"offset":1,`)
		c.wantEnd(after(failed.ID(), "s"), 503, "predecessor_failed")
		c.wantEnd(after(1000, "s"), 503, "predecessor_failed")
		c.wantEnd(after(second.ID(), "s"), 200, `"offset":2,`)

		c.wantEnd(first, 200, `"offset":0,`)
		c.SendFrame(ws.NewTextFrame([]byte(`{"id":2,"op":"POST","path":"/a//b"}`))) // reuses the id of first, and fails
		c.wantEnd(after(first.ID(), "s"), 503, "predecessor_failed")

		c.Start(wstest.Request{Op: "GET", Path: socketStreams + "s/records", After: second.ID()})
		c.wantClose(1002, "after requires")
	})
}
