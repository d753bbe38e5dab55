package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/egress"
	"felix.dev/felix/internal/testkit/wstest"
)

func TestKeyGrantRenewalEndsOnlyUncoveredSubscriptions(t *testing.T) {
	withSockets(t, egress.Config{}, func(t *testing.T, h *harness) {
		read := "stream.read:key:" + testTenant + "/*/s/"
		h.auth.tokens["first"] = auth.NewPrincipal("ann", testTenant, []string{read + "ann", read + "bob"}).
			WithLifetime(auth.Lifetime{Until: time.Now().Add(5 * time.Second), Now: time.Now})
		h.auth.tokens["second"] = auth.NewPrincipal("ann", testTenant, []string{read + "ann", "stream.publish:*"})
		c := authedSocket(h, "first")
		kept := c.events("s/events?key=ann", 0, "0")
		lost := c.Start(wstest.Request{Op: "GET", Path: socketStreams + "s/events?key=bob"})
		time.Sleep(time.Second)
		c.wantEnd(c.Start(wstest.Request{Op: "auth", Tenant: testTenant, Token: "second"}), 200, "")
		renewed := time.Now()
		if body, end := lost.Wait(); !strings.Contains(fmt.Sprint(body, end), "token_expired") || time.Since(renewed) < 3*time.Second {
			t.Errorf("the uncovered subscription ended %v after the renewal with %q, %+v", time.Since(renewed), body, end)
		}
		time.Sleep(5 * time.Second)
		c.wantEnd(c.Start(wstest.Request{Op: "POST", Path: socketStreams + "s/records?key=ann"}), 200, "")
		kept.want("", "", "1")
	})
}
