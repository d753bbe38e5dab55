package client

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"

	"felix.dev/felix/internal/base/reload"
)

// alpn is the ALPN protocol ID that the client offers in the TLS handshake.
const alpn = "felix/1"

// tlsSource provides the TLS configuration that new connections share, except for the server name. It reloads the CA file
// for each connection, because a cluster rotates its CA while clients run.
type tlsSource struct {
	shared      func() *tls.Config
	certificate certificateSource // source of the client certificate, or nil if there is none
}

func newTLSSource(cfg *Config) (*tlsSource, error) {
	certificate, err := clientCertificate(cfg)
	if err != nil {
		return nil, err
	}
	if cfg.RootCAs != nil || cfg.CAFile == "" {
		conf := tlsConfig(cfg.RootCAs)
		return &tlsSource{func() *tls.Config { return conf }, certificate}, nil
	}
	file, err := reload.Open(reload.Config[*tls.Config]{
		Read: func() ([][]byte, error) {
			pem, err := reload.ReadFiles(cfg.CAFile)
			if err != nil {
				return nil, fmt.Errorf("felix: read CA file: %w", err)
			}
			return pem, nil
		},
		Parse: func(pem [][]byte) (*tls.Config, error) {
			roots := x509.NewCertPool()
			if !roots.AppendCertsFromPEM(pem[0]) {
				return nil, fmt.Errorf("felix: CA file %s contains no PEM certificate", cfg.CAFile)
			}
			// tlsConfig creates a new session cache, so that sessions verified by a removed CA are not resumed.
			return tlsConfig(roots), nil
		},
		OnChange: func(_ *tls.Config, err error) {
			if err != nil {
				cfg.Log.Warn("failed to reload the CA file; using the previous certificates", "error", err)
			}
		},
	})
	if err != nil {
		return nil, err
	}
	return &tlsSource{file.Get, certificate}, nil
}

func tlsConfig(roots *x509.CertPool) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		NextProtos: []string{alpn},
		RootCAs:    roots,
		// Resumption avoids certificate verification when many connections reconnect at once.
		ClientSessionCache: &sessionCache{ClientSessionCache: tls.NewLRUClientSessionCache(0)},
	}
}

// maxTicketFailures is the number of consecutive failed handshakes at which a session ticket is discarded.
const maxTicketFailures = 8

// sessionCache retains a ticket across failed handshakes. crypto/tls discards it after any failure, so a client whose
// dial timed out would need a full handshake just when the broker is overloaded.
type sessionCache struct {
	tls.ClientSessionCache
	failures atomic.Int32
}

// Put implements tls.ClientSessionCache. A nil session requests a removal.
func (c *sessionCache) Put(key string, session *tls.ClientSessionState) {
	if session != nil || c.failures.Add(1) >= maxTicketFailures {
		c.failures.Store(0)
		c.ClientSessionCache.Put(key, session)
	}
}

func (t *tlsSource) config(serverName string) *tls.Config {
	conf := t.shared().Clone()
	conf.ServerName = serverName
	if t.certificate != nil {
		// Disable session resumption, because a resumed session would keep using the previous client certificate.
		conf.GetClientCertificate, conf.ClientSessionCache = t.certificate, nil
	}
	return conf
}

// serverName returns the name against which the certificate at addr is verified. See Config.ServerName for the rules.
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

type certificateSource = func(*tls.CertificateRequestInfo) (*tls.Certificate, error)

// clientCertificate returns the source of the configured client certificate, or nil if there is none.
func clientCertificate(cfg *Config) (certificateSource, error) {
	if cfg.GetClientCertificate != nil || cfg.CertFile == "" {
		return cfg.GetClientCertificate, nil
	}
	pair, err := reload.Open(reload.Config[*tls.Certificate]{
		Paths: []string{cfg.CertFile, cfg.KeyFile},
		Parse: func(pem [][]byte) (*tls.Certificate, error) {
			pair, err := tls.X509KeyPair(pem[0], pem[1])
			return &pair, err
		},
		OnChange: func(_ *tls.Certificate, err error) {
			if err != nil {
				cfg.Log.Warn("failed to reload the client certificate; using the previous one", "error", err)
			}
		},
	})
	if err != nil {
		return nil, fmt.Errorf("felix: client certificate %s: %w", cfg.CertFile, err)
	}
	return func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return pair.Get(), nil }, nil
}
