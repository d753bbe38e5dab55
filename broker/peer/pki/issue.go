package pki

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"time"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/base/certs"
)

const (
	nodeCert = "node.crt"
	nodeKey  = "node.key"
)

// NodeFor is the validity period of certificates created by Issue, unless the CA expires sooner.
const NodeFor = 365 * 24 * time.Hour

// Issue creates a certificate for a node, or for all nodes if node is AnyNode, signed by the CA in caDir. It writes
// node.crt, node.key and a copy of ca.crt to dir, replacing existing files. A running broker uses the new files at its
// next handshake.
func Issue(caDir, dir, node string, now time.Time) error {
	return IssueFor(caDir, dir, node, now, NodeFor)
}

// IssueFor is like Issue with a custom validity. The certificate expires no later than the CA.
func IssueFor(caDir, dir, node string, now time.Time, validFor time.Duration) error {
	if err := issue(caDir, dir, node, now, validFor); err != nil {
		return fmt.Errorf("pki: certificate for node %q: %w", node, err)
	}
	return nil
}

func issue(caDir, dir, node string, now time.Time, validFor time.Duration) error {
	if node == "" {
		return errors.New("node name is required")
	}
	ca, caPEM, caKey, err := loadCA(caDir)
	if err != nil {
		return err
	}
	until := now.Add(validFor)
	if until.After(ca.NotAfter) {
		until = ca.NotAfter
	}
	cert := &x509.Certificate{
		Subject:               pkix.Name{CommonName: node},
		NotBefore:             now.Add(-clockSkew),
		NotAfter:              until,
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		BasicConstraintsValid: true,
	}
	if node == AnyNode || isDNSName(node) {
		cert.DNSNames = []string{node}
	}
	if node != AnyNode {
		cert.URIs = []*url.URL{nodeURI(node)}
	}
	pair, err := certs.Issue(cert, ca, caKey)
	if err != nil {
		return err
	}
	if err := vfs.MkdirAllSync(vfs.OS, dir, 0o700); err != nil {
		return err
	}
	if err := vfs.WriteFileAtomic(vfs.OS, filepath.Join(dir, nodeKey), pair.KeyPEM, 0o600); err != nil {
		return err
	}
	if err := vfs.WriteFileAtomic(vfs.OS, filepath.Join(dir, nodeCert), pair.CertPEM, 0o644); err != nil {
		return err
	}
	if filepath.Clean(dir) == filepath.Clean(caDir) {
		return nil
	}
	return vfs.WriteFileAtomic(vfs.OS, filepath.Join(dir, caCert), caPEM, 0o644)
}

// isDNSName reports whether node can be encoded as a DNS name in a certificate.
func isDNSName(node string) bool {
	for _, r := range node {
		if r <= ' ' || r > '~' || r == '*' || r == '/' || r == ':' || r == '@' {
			return false
		}
	}
	return len(node) <= 253
}
