package client

import (
	"crypto/tls"
	"fmt"

	"felix.dev/felix/internal/reload"
)

// certificateSource is the type of tls.Config.GetClientCertificate.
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
