package clients

import (
	"net"
	"net/http"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/internal/testkit"
)

func TestOtherListenerKeepsClientPortNumber(t *testing.T) {
	for name, listen := range map[string]func(*broker.Config) *string{
		"admin":  func(c *broker.Config) *string { return &c.Admin.Listen },
		"health": func(c *broker.Config) *string { return &c.Health.Listen },
	} {
		t.Run(name, func(t *testing.T) {
			addr := testkit.FreeAddr(t)
			startNode(t, func(c *broker.Config) { c.Listen, *listen(c) = addr, addr })
			resp, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Get("http://" + addr + "/readyz")
			testkit.Must(t, err)
			defer resp.Body.Close()
			if resp.StatusCode != http.StatusOK {
				t.Errorf("got status %s", resp.Status)
			}
		})
	}
}

func TestDisableTCPLeavesPortFree(t *testing.T) {
	for _, disable := range []bool{false, true} {
		addr := testkit.FreeAddr(t)
		startNode(t, func(c *broker.Config) { c.Listen, c.DisableTCP = addr, disable })
		l, err := net.Listen("tcp", addr)
		if err == nil {
			testkit.Must(t, l.Close())
		}
		if (err == nil) != disable {
			t.Errorf("disable_tcp %v: listening returned %v", disable, err)
		}
	}
}
