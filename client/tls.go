package client

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"

	"felix.dev/felix/internal/usertext"
)

// alpn is the name of the protocol in the TLS handshake.
const alpn = "felix/1"

// trust is the TLS configuration that new connections share, except for the server name. It follows the file of CA
// certificates, which a cluster replaces while its clients run.
type trust struct {
	file        string // "": the roots never change
	log         *slog.Logger
	certificate certificateSource // nil without a client certificate

	mu   sync.Mutex
	pem  []byte      // guarded by mu; what the roots were made of
	conf *tls.Config // guarded by mu; replaced as a whole
}

// newTrust reads the CA file for the first time, when what is wrong with it is an error.
func newTrust(cfg *Config) (*trust, error) {
	certificate, err := clientCertificate(cfg)
	if err != nil {
		return nil, err
	}
	t := &trust{log: cfg.Log, certificate: certificate, conf: tlsConfig(cfg.RootCAs)}
	if cfg.RootCAs == nil && cfg.CAFile != "" {
		t.file = cfg.CAFile
		t.mu.Lock()
		defer t.mu.Unlock()
		if err := t.refresh(); err != nil {
			return nil, err
		}
	}
	return t, nil
}

func tlsConfig(roots *x509.CertPool) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		NextProtos: []string{alpn},
		RootCAs:    roots,
		// Resumption spares the certificate check when many connections come back at once.
		ClientSessionCache: tls.NewLRUClientSessionCache(0),
	}
}

// config is the configuration for one more connection. A CA file that cannot be read any more leaves the certificates
// that it held before in force.
func (t *trust) config(serverName string) *tls.Config {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.file != "" {
		if err := t.refresh(); err != nil {
			t.log.Warn("failed to reload the CA file; using the previous certificates", "error", err)
		}
	}
	conf := t.conf.Clone()
	conf.ServerName = serverName
	if t.certificate != nil { // a resumed session would keep the previous certificate
		conf.GetClientCertificate, conf.ClientSessionCache = t.certificate, nil
	}
	return conf
}

// refresh reads the CA file. Sessions of before are not resumed with other certificates: that would be trust in those
// that are gone. The lock is held.
func (t *trust) refresh() error {
	pem, err := usertext.ReadFile(t.file)
	if err != nil {
		return fmt.Errorf("felix: read CA file: %w", err)
	}
	if bytes.Equal(pem, t.pem) {
		return nil
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		return fmt.Errorf("felix: CA file %s contains no PEM certificate", t.file)
	}
	t.pem, t.conf = pem, tlsConfig(roots)
	return nil
}

// serverName is the name that the certificate at addr is checked against.
func serverName(configured, addr string, learned bool) string {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		host = addr
	}
	_, err = netip.ParseAddr(host)
	isName := err != nil
	switch {
	case isName && (learned || configured == ""):
		return host
	case configured != "":
		return configured
	}
	return DefaultName
}
