package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

// connects reports whether a client with these certificates is served.
func (h *harness) connects(conf *tls.Config, certs ...tls.Certificate) bool {
	h.t.Helper()
	ctx, cancel := context.WithTimeout(h.t.Context(), testWait)
	defer cancel()
	conf.Certificates = certs
	// The client sends a certificate whenever the server requests one, regardless of its issuer.
	if len(certs) > 0 {
		conf.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &certs[0], nil }
	}
	conn, err := quic.DialAddr(ctx, h.server.Addr().String(), conf, &quic.Config{MaxIncomingUniStreams: 10})
	if err != nil {
		return false
	}
	defer func() { _ = conn.CloseWithError(0, "") }()
	// In TLS 1.3 a client is done before the server has seen its certificate.
	s, err := conn.OpenStreamSync(ctx)
	if err == nil {
		_, err = s.Write(wire.AppendMessage(nil, &wire.Auth{TenantID: testTenant, Token: "good"}))
	}
	if err == nil {
		_ = s.SetReadDeadline(time.Now().Add(testWait))
		_, err = s.Read(make([]byte, 1))
	}
	if _, alert := errors.AsType[*quic.TransportError](err); err != nil && !alert {
		h.t.Errorf("got %v, want an alert of TLS", err)
	}
	return err == nil
}

func TestClientCertificates(t *testing.T) {
	ours, other := testkit.NewCA(t, "clients"), testkit.NewCA(t, "clients")
	file := filepath.Join(t.TempDir(), "ca.pem")
	testkit.WriteCAs(t, file, ours)
	cas, err := LoadClientCAs(file, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	good, foreign, server := ours.Client(), other.Client(), ours.Server()
	for _, tt := range []struct {
		mode ClientAuth
		// The results for no certificate, a valid one, one from another CA, and a server certificate.
		none, good, foreign, server bool
	}{
		{ClientAuthNone, true, true, true, true},
		{ClientAuthOptional, true, true, false, false},
		{ClientAuthRequired, false, true, false, false},
	} {
		t.Run(tt.mode.String(), func(t *testing.T) {
			h := start(t, func(c *Config) { c.ClientAuth, c.ClientCAs = tt.mode, cas.Pool })
			for _, protos := range [][]string{nil, {ALPN}} {
				got := [...]bool{
					h.connects(clientTLS(protos...)), h.connects(clientTLS(protos...), good),
					h.connects(clientTLS(protos...), foreign), h.connects(clientTLS(protos...), server),
				}
				if want := [...]bool{tt.none, tt.good, tt.foreign, tt.server}; got != want {
					t.Errorf("ALPN %v: got %v, want %v", protos, got, want)
				}
			}
			if got, want := h.connects(clientTLS(), ours.Client("felix://mirror")), tt.mode == ClientAuthNone; got != want {
				t.Errorf("connect with a mirror's certificate: got %t, want %t", got, want)
			}
		})
	}
}

// A returning client is checked against the current CAs, even if it has a session ticket.
func TestClientCertificatesAreNotResumed(t *testing.T) {
	ours, next := testkit.NewCA(t, "clients"), testkit.NewCA(t, "clients")
	var today atomic.Pointer[x509.CertPool]
	today.Store(ours.Pool())
	h := start(t, func(c *Config) { c.ClientAuth, c.ClientCAs = ClientAuthRequired, today.Load })
	conf, cert := clientTLS(), ours.Client()
	conf.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	if !h.connects(conf, cert) {
		t.Fatal("refused with a good certificate")
	}
	today.Store(next.Pool())
	if h.connects(conf, cert) {
		t.Error("let in with a certificate of an authority that is out")
	}
}

func TestClientCAsReload(t *testing.T) {
	now := time.Now()
	lines := newLogLines()
	first, second := testkit.NewCA(t, "clients"), testkit.NewCA(t, "clients")
	file := filepath.Join(t.TempDir(), "ca.pem")
	if _, err := LoadClientCAs(file, nil, nil); err == nil {
		t.Error("a missing file was loaded")
	}
	testkit.WriteCAs(t, file, first)
	cas, err := LoadClientCAs(file, func() time.Time { return now }, slog.New(lines))
	if err != nil {
		t.Fatal(err)
	}
	takes := func(a *testkit.CA) bool {
		now = now.Add(reloadEvery)
		leaf := a.Client().Leaf
		_, err := leaf.Verify(x509.VerifyOptions{Roots: cas.Pool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
		return err == nil
	}
	if !takes(first) || takes(second) {
		t.Error("not the authority of the file")
	}
	for _, garbage := range []string{"", "garbage", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"} {
		if err := os.WriteFile(file, []byte(garbage), 0o600); err != nil {
			t.Fatal(err)
		}
		if !takes(first) {
			t.Errorf("%q: the last good authority was lost", garbage)
		}
	}
	if n := lines.count(slog.LevelError); n != 3 {
		t.Errorf("%d errors logged", n)
	}
	testkit.WriteCAs(t, file, second)
	if takes(first) || !takes(second) {
		t.Error("not the authority of the new file")
	}
}

func TestParseClientAuth(t *testing.T) {
	for _, a := range []ClientAuth{ClientAuthNone, ClientAuthOptional, ClientAuthRequired} {
		if got, ok := ParseClientAuth(a.String()); !ok || got != a {
			t.Errorf("%s: got %v", a, got)
		}
	}
	if _, ok := ParseClientAuth("required"); ok {
		t.Error("took another spelling")
	}
}
