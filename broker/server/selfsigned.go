package server

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/base/certs"
)

const (
	selfSignedValidity    = 2 * 365 * 24 * time.Hour
	selfSignedRenewBefore = 30 * 24 * time.Hour
)

// SelfSigned is a certificate that the broker generated. Clients trust it by using CertFile as their CA file.
type SelfSigned struct {
	CertFile, KeyFile string
	// Made reports that the files were just generated. Clients that trust an earlier certificate need the new file.
	Made bool
}

// EnsureSelfSigned returns the certificate in dir (tls.crt, tls.key) if it names all hosts and is valid for another 30
// days. Otherwise it generates one, which also names localhost and the loopback addresses. Files that cannot be parsed
// cause an error. The certificate is not a CA, because the published clients would reject it as a leaf.
func EnsureSelfSigned(dir string, hosts []string, now time.Time) (SelfSigned, error) {
	s := SelfSigned{CertFile: filepath.Join(dir, "tls.crt"), KeyFile: filepath.Join(dir, "tls.key")}
	hosts = slices.Concat([]string{"localhost", "127.0.0.1", "::1"}, hosts)
	usable, err := s.usable(hosts, now)
	if err != nil || usable {
		return s, err
	}
	pair, err := generateSelfSigned(hosts, now)
	if err != nil {
		return s, fmt.Errorf("server: generate certificate: %w", err)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return s, fmt.Errorf("server: generate certificate: %w", err)
	}
	err = errors.Join(
		vfs.WriteFileAtomic(vfs.OS, s.KeyFile, pair.KeyPEM, 0o600),
		vfs.WriteFileAtomic(vfs.OS, s.CertFile, pair.CertPEM, 0o644),
	)
	if err != nil {
		return s, fmt.Errorf("server: write certificate: %w", err)
	}
	s.Made = true
	return s, nil
}

// usable reports whether the existing files can be reused. It returns an error for files that it cannot parse, so that
// they are not overwritten, because a user may have supplied them.
func (s SelfSigned) usable(hosts []string, now time.Time) (bool, error) {
	for _, name := range []string{s.CertFile, s.KeyFile} {
		if found, err := exists(name); err != nil || !found {
			return false, err
		}
	}
	pair, err := tls.LoadX509KeyPair(s.CertFile, s.KeyFile)
	if err != nil {
		return false, fmt.Errorf("server: certificate %s: %w; delete it to generate a new one", s.CertFile, err)
	}
	leaf := pair.Leaf
	if now.Before(leaf.NotBefore) || now.Add(selfSignedRenewBefore).After(leaf.NotAfter) {
		return false, nil
	}
	missing := func(host string) bool { return host != "" && leaf.VerifyHostname(host) != nil }
	return !slices.ContainsFunc(hosts, missing), nil
}

func exists(name string) (bool, error) {
	_, err := os.Stat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("server: certificate: %w", err)
	}
	return true, nil
}

func generateSelfSigned(hosts []string, now time.Time) (*certs.Pair, error) {
	leaf := &x509.Certificate{
		Subject:               pkix.Name{CommonName: "felix broker"},
		NotBefore:             now.Add(-time.Hour), // allows for clock skew
		NotAfter:              now.Add(selfSignedValidity),
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true,
	}
	for _, h := range hosts {
		ip := net.ParseIP(h)
		switch {
		case h == "":
		case ip != nil:
			if !slices.ContainsFunc(leaf.IPAddresses, ip.Equal) {
				leaf.IPAddresses = append(leaf.IPAddresses, ip)
			}
		case !slices.Contains(leaf.DNSNames, h):
			leaf.DNSNames = append(leaf.DNSNames, h)
		}
	}
	return certs.Issue(leaf, nil, nil)
}
