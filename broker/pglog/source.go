package pglog

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"

	"github.com/jackc/pgx/v5/pgxpool"

	"felix.dev/felix/internal/base/reload"
	"felix.dev/felix/internal/text/usertext"
)

const (
	// caSuffix is appended to the name of a DSN file to get the name of its optional CA bundle.
	caSuffix   = ".ca.crt"
	maxCABytes = 1 << 20
)

// dsnSource is the content of a DSN file and of its CA bundle. A change of either replaces the pool.
type dsnSource struct{ dsn, ca string }

// newSourceReloader returns a reloader that calls connect when the DSN file at path or its CA bundle changes. If
// connect fails, the next reload calls it again.
func newSourceReloader(path string, connect func(dsnSource) (*pool, error)) *reload.Value[*pool] {
	return reload.New(reload.Config[*pool]{
		Read: func() ([][]byte, error) {
			src, err := readSource(path)
			return [][]byte{[]byte(src.dsn), []byte(src.ca)}, err
		},
		Parse: func(text [][]byte) (*pool, error) { return connect(dsnSource{string(text[0]), string(text[1])}) },
	})
}

func readSource(path string) (dsnSource, error) {
	dsn, err := ReadDSN(path)
	if err != nil {
		return dsnSource{}, err
	}
	path += caSuffix
	switch info, err := os.Stat(path); {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENAMETOOLONG):
		return dsnSource{dsn: dsn}, nil
	case err == nil && (!info.Mode().IsRegular() || info.Size() > maxCABytes):
		return dsnSource{}, fmt.Errorf("pglog: CA file %s: must be a regular file of at most 1 MiB", path)
	}
	ca, err := usertext.ReadFile(path)
	if err != nil {
		return dsnSource{}, fmt.Errorf("pglog: CA file: %w", err)
	}
	return dsnSource{dsn: dsn, ca: string(ca)}, nil
}

// config parses the connection string. The CA bundle is used if sslmode verifies the server and sslrootcert is unset.
func (s dsnSource) config() (*pgxpool.Config, error) {
	cfg, err := parseDSN(s.dsn)
	if err != nil {
		return nil, err
	}
	hosts := []*tls.Config{cfg.ConnConfig.TLSConfig}
	for _, f := range cfg.ConnConfig.Fallbacks {
		hosts = append(hosts, f.TLSConfig)
	}
	for _, c := range hosts {
		if !usesSystemRoots(c) {
			continue
		}
		if s.ca == "" {
			explainHostCheck(c)
			continue
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM([]byte(s.ca)) {
			return nil, errors.New("pglog: the database's ca.crt contains no PEM certificate")
		}
	}
	return cfg, nil
}

// usesSystemRoots reports whether c verifies the server without having roots of its own. c is nil for no TLS.
func usesSystemRoots(c *tls.Config) bool {
	if c == nil || c.RootCAs != nil {
		return false
	}
	return !c.InsecureSkipVerify || c.VerifyPeerCertificate != nil || c.VerifyConnection != nil
}

// explainHostCheck adds the remedy to the error of sslmode=verify-ca for another host's certificate. With the system's
// roots, pgx checks the host name in that mode too, because anyone can obtain a certificate from a public CA.
func explainHostCheck(c *tls.Config) {
	verify := c.VerifyPeerCertificate
	if verify == nil {
		return
	}
	c.VerifyPeerCertificate = func(certs [][]byte, chains [][]*x509.Certificate) error { //nolint:gosec // pgx resumes no sessions
		err := verify(certs, chains)
		if wrongHost, ok := errors.AsType[x509.HostnameError](err); ok {
			return fmt.Errorf("%w (%w)", errHostCheck, wrongHost)
		}
		return err
	}
}
