package client

import (
	"crypto/tls"
	"fmt"
	"sync/atomic"

	"felix.dev/felix/internal/usertext"
)

// certificateSource is the type of tls.Config.GetClientCertificate.
type certificateSource = func(*tls.CertificateRequestInfo) (*tls.Certificate, error)

// clientCertificate returns the source of the configured client certificate, or nil if there is none.
func clientCertificate(cfg *Config) (certificateSource, error) {
	if cfg.GetClientCertificate != nil || cfg.CertFile == "" {
		return cfg.GetClientCertificate, nil
	}
	var last atomic.Pointer[tls.Certificate]
	load := func() error {
		pair, err := usertext.ReadKeyPair(cfg.CertFile, cfg.KeyFile)
		if err == nil {
			last.Store(&pair)
		}
		return err
	}
	if err := load(); err != nil {
		return nil, fmt.Errorf("felix: client certificate %s: %w", cfg.CertFile, err)
	}
	return func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if err := load(); err != nil { // the two files are not replaced atomically
			cfg.Log.Warn("failed to reload the client certificate; using the previous one", "error", err)
		}
		return last.Load(), nil
	}, nil
}
