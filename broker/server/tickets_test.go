package server

import (
	"crypto/tls"
	"errors"
	"net"
	"testing"
	"time"

	"felix.dev/felix/internal/testkit"
)

// startWithFiles starts a server that loads its certificate and derives its session secret as a broker does.
func startWithFiles(t *testing.T, s SelfSigned, change ...func(*Config)) *harness {
	t.Helper()
	files, err := LoadCertificate(s.CertFile, s.KeyFile, nil, nil)
	testkit.Must(t, err)
	return start(t, func(c *Config) {
		c.Certificate, c.SessionSecret = files.Certificate, SecretOf(files, nil)
		for _, f := range change {
			f(c)
		}
	})
}

// resumingClient has a session cache, and records whether its last handshake resumed a session.
type resumingClient struct {
	conf    *tls.Config
	resumed bool
}

func newResumingClient() *resumingClient {
	c := &resumingClient{conf: clientTLS(ALPN)}
	c.conf.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	c.conf.VerifyConnection = func(s tls.ConnectionState) error {
		c.resumed = s.DidResume
		return nil
	}
	return c
}

func (c *resumingClient) want(h *harness, name, when string, resumed bool) {
	h.t.Helper()
	link, err := h.connect(name, c.conf)
	testkit.Must(h.t, err)
	time.Sleep(time.Second) // the ticket follows the handshake
	testkit.Must(h.t, errors.Join(link.Context().Err(), link.CloseWithError(0, "")))
	if c.resumed != resumed {
		h.t.Errorf("%s: resumed is %v, want %v", when, c.resumed, resumed)
	}
}

func TestSessionsResumeWithTheSameCertificate(t *testing.T) {
	eachTransport(t, func(t *testing.T, name string) {
		dir, c := t.TempDir(), newResumingClient()
		cert, err := EnsureSelfSigned(dir, nil, time.Now())
		testkit.Must(t, err)
		first, second := startWithFiles(t, cert), startWithFiles(t, cert)
		c.want(first, name, "first connection", false)
		c.want(second, name, "another server", true)
		second.stop()
		c.want(startWithFiles(t, cert), name, "after a restart", true)

		session, _ := c.conf.ClientSessionCache.Get(c.conf.ServerName)
		if _, state, err := session.ResumptionState(); err != nil || state == nil || state.EarlyData {
			t.Errorf("got session %+v, %v; want a ticket without 0-RTT", state, err)
		}

		_, err = EnsureSelfSigned(dir, []string{"renamed.example"}, time.Now())
		testkit.Must(t, err)
		time.Sleep(2 * reloadEvery)
		c.want(first, name, "after the certificate is replaced", false)
		c.want(first, name, "with a ticket of the new certificate", true)
	})
}

func TestSessionsDoNotResumeWithClientCertificates(t *testing.T) {
	eachTransport(t, func(t *testing.T, name string) {
		cert, ca, c := selfSignedIn(t), testkit.NewCA(t, "clients"), newResumingClient()
		c.conf.Certificates = []tls.Certificate{ca.Client()}
		c.want(startWithFiles(t, cert), name, "first connection", false)
		mutual := startWithFiles(t, cert, func(c *Config) { c.ClientAuth, c.ClientCAs = ClientAuthRequired, ca.Pool })
		c.want(mutual, name, "with another server's ticket", false)
		c.want(mutual, name, "second connection", false)
	})
}

func TestTicketKeysRotate(t *testing.T) {
	pair, err := certificates()
	testkit.Must(t, err)
	tickets := &ticketConfig{base: &tls.Config{Certificates: []tls.Certificate{pair}}, secret: func() []byte { return []byte("secret") }}
	// Only the keys follow the given time, so TLS's own ticket lifetime has no effect.
	handshake := func(c *resumingClient, at time.Time) {
		near, far := net.Pipe()
		defer near.Close()
		served := make(chan error, 1)
		go func() {
			_, err := tls.Server(far, tickets.at(at)).Write([]byte{0})
			served <- errors.Join(err, far.Close())
		}()
		_, err := tls.Client(near, c.conf).Read(make([]byte, 1))
		testkit.Must(t, err)
		testkit.Must(t, <-served)
	}
	issued := time.Now()
	for days, want := range map[time.Duration]bool{-2: false, -1: true, 0: true, 6: true, 7: false} {
		c := newResumingClient()
		handshake(c, issued)
		if handshake(c, issued.Add(days*24*time.Hour)); c.resumed != want {
			t.Errorf("after %d days: resumed is %v, want %v", int(days), c.resumed, want)
		}
	}
}
