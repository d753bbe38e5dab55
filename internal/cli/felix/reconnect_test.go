package felix

import (
	"crypto/tls"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestConnectionLimitIsNamed(t *testing.T) {
	for _, transport := range []string{"quic", "tcp", "auto"} {
		t.Run(transport, func(t *testing.T) {
			h := newTestBroker(t, func(c *broker.Config) { c.Limits.Connections = 1 })
			sub := h.start(t.Context(), nil, nil, "sub", "demo", "--transport", "tcp")
			t.Cleanup(func() { <-sub.ended })
			testkit.Eventually(t, "the subscriber is connected", func() bool { return h.subscriberCount(t) == 1 })

			got := h.run(t, 1, "", "pub", "demo", "x", "--transport", transport).err.String()
			if !strings.Contains(got, "limits.connections is 1") || !strings.HasSuffix(got, "raise that limit on the broker\n") {
				t.Errorf("got %q, want the limit and its remedy", got)
			}
			_, err := client.Dial(t.Context(), client.Config{
				Addrs: []string{h.cfg.Listen}, CAFile: filepath.Join(h.dir, "tls", "tls.crt"), Tenant: "dev", Token: "unused",
				Transport: client.Transport(transport),
			})
			if !errors.Is(err, client.ErrRetryable) || !strings.Contains(err.Error(), "limits.connections is 1") {
				t.Errorf("got %v, want a retryable error that names the limit", err)
			}
		})
	}
}

func TestSessionResumesAfterBrokerRestart(t *testing.T) {
	h := newTestBroker(t, nil)
	conf := &tls.Config{InsecureSkipVerify: true, ServerName: "localhost", ClientSessionCache: tls.NewLRUClientSessionCache(1)}
	resumes := func() bool {
		conn, err := (&tls.Dialer{Config: conf}).DialContext(t.Context(), "tcp", h.cfg.Listen)
		testkit.Must(t, err)
		defer conn.Close()
		_, _ = conn.Write(make([]byte, 256)) // invalid settings, so the broker ends the read below
		_, _ = conn.Read(make([]byte, 1))    // processes the ticket
		secure, ok := conn.(*tls.Conn)
		return ok && secure.ConnectionState().DidResume
	}
	if resumes() {
		t.Error("the first connection resumed a session")
	}
	h.close(t)
	h.open(t)
	if !resumes() {
		t.Error("the session did not resume after the restart")
	}
}
