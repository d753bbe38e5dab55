package server

import (
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/egress"
	"felix.dev/felix/broker/wire"
)

func subscribeTo(name string) *wire.Subscribe {
	return &wire.Subscribe{TenantID: testTenant, Namespace: "default", Stream: name}
}

func TestExpiredTokenIsRenewedOnlyByItsSuccessor(t *testing.T) {
	all := []string{"stream.publish:*", "stream.subscribe:*"}
	for name, tc := range map[string]struct {
		next            *auth.Principal
		otherConnection bool
		want            wire.Code
	}{
		"same subject":      {next: auth.NewPrincipal("alice", testTenant, all)},
		"fewer permissions": {next: auth.NewPrincipal("alice", testTenant, nil), want: wire.CodeForbidden},
		"other subject":     {next: auth.NewPrincipal("bob", testTenant, all), want: wire.CodeUnauthenticated},
		"other connection":  {next: auth.NewPrincipal("alice", testTenant, all), otherConnection: true, want: wire.CodeUnauthenticated},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				var now atomic.Int64
				a := newFakeAuth()
				a.tokens["good"] = a.tokens["good"].WithLifetime(auth.Lifetime{Until: time.Unix(1, 0), Now: func() time.Time { return time.Unix(now.Load(), 0) }})
				a.tokens["next"] = tc.next
				h := start(t, func(c *Config) { c.Auth = a })
				h.memory("s", 1, nil)
				c := h.dial()
				k, request := c.authed(), c.authed()
				k.publish(publish(1, "s", "before"))
				if ack := k.ack(); !ack.OK {
					t.Fatal(ack)
				}
				_, events := c.mustSubscribe(subscribeTo("s"))
				if tc.otherConnection {
					c = h.dial()
				}
				c.authedAs("next", allFlags, allFeatures)
				now.Store(1)
				time.Sleep(2 * time.Second) // longer than the interval between credential checks

				k.publish(publish(2, "s", "after"))
				if tc.want == wire.CodeUnauthenticated {
					if e := k.wantError(tc.want); e.Detail.Reason != wire.ReasonTokenExpired {
						t.Errorf("got %+v", e.Detail)
					}
					k.wantEnd()
				} else if ack := k.ack(); ack.Code != tc.want {
					t.Fatalf("got %+v", ack)
				}
				if tc.want == 0 {
					events.read(1)
					return
				}
				request.send(subscribeTo("s"))
				request.wantError(tc.want)
				if code, mark := events.resetCode(), shardOf(t, h, "s").Mark(); code != egress.ResetLost || mark != 1 {
					t.Errorf("reset code %d, %d records", code, mark)
				}
			})
		})
	}
}
