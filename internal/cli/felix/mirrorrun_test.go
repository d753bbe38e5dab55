package felix

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
)

// writeMirrorSource writes a context file and the certificates of a new CA, and returns the matching server configuration.
func writeMirrorSource(t *testing.T, file, url string) *tls.Config {
	t.Helper()
	ca := testkit.NewCA(t, "source")
	cert, key := testkit.EncodePEM(t, ca.Client(admin.OperatorURI))
	for name, data := range map[string][]byte{
		"ca.crt": ca.PEM(), "tls.crt": cert, "tls.key": key,
		filepath.Base(file): fmt.Appendf(nil, "{admin: %q, server_name: source, ca_file: ca.crt, cert_file: tls.crt, key_file: tls.key}", url),
	} {
		testkit.Must(t, os.WriteFile(filepath.Join(filepath.Dir(file), name), data, 0o600))
	}
	return &tls.Config{Certificates: []tls.Certificate{ca.Server("source")}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: ca.Pool()}
}

func TestMirrorConnectsWithRotatedCertificates(t *testing.T) {
	var current atomic.Pointer[tls.Config]
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "{}") }))
	server.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return current.Load(), nil }}
	server.StartTLS()
	defer server.Close()
	m := &mirrorSession{sourceFile: filepath.Join(t.TempDir(), "context.yaml")}
	current.Store(writeMirrorSource(t, m.sourceFile, server.URL))
	testkit.Must(t, m.loadSource())
	for rotations := range 2 {
		if _, err := m.Source.Readiness(t.Context()); err != nil {
			t.Errorf("request after %d rotations: got %v, want success", rotations, err)
		}
		m.closeConnections()
		current.Store(writeMirrorSource(t, m.sourceFile, server.URL))
	}
}

func TestMirrorRestartsWhenCertificatesChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const url, want = "https://source.invalid", 3 * sourceReloadInterval
		m := &mirrorSession{sourceFile: filepath.Join(t.TempDir(), "context.yaml")}
		m.Target, m.Log = new(admin.Client), slog.New(slog.DiscardHandler) // without an address, requests fail at once
		writeMirrorSource(t, m.sourceFile, url)
		defer time.AfterFunc(want-time.Second, func() { writeMirrorSource(t, m.sourceFile, url) }).Stop()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		began := time.Now()
		if err := m.runUntilSourceChanges(ctx); err != nil || time.Since(began) != want {
			t.Errorf("run: got %v after %s, want nil after %s", err, time.Since(began), want)
		}
	})
}
