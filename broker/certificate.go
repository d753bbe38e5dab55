package broker

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/peer/pki"
	"felix.dev/felix/broker/server"
)

// certificateWarningPeriod is the remaining certificate lifetime below which the broker warns of expiry.
const certificateWarningPeriod = 21 * 24 * time.Hour

func (b *Broker) openCertificate(context.Context) error {
	files := b.cfg.TLS
	if files.CertFile == "" {
		generated, err := server.EnsureSelfSigned(b.cfg.path(datadir.TLSDir), b.certificateHosts(), time.Now())
		if err != nil {
			return err
		}
		files = TLS{CertFile: generated.CertFile, KeyFile: generated.KeyFile}
		if generated.Made {
			b.log.Warn("generated a self-signed certificate: use it as the CA file of clients, or set tls.cert_file and tls.key_file",
				slog.String("file", generated.CertFile))
		}
	}
	b.caFile = files.CertFile
	var err error
	if b.cert, err = server.LoadCertificate(files.CertFile, files.KeyFile, nil, b.log); err != nil {
		return err
	}
	if t := &b.cfg.TLS; t.PublicCertFile != "" {
		if b.publicCert, err = server.LoadCertificate(t.PublicCertFile, t.PublicKeyFile, nil, b.log); err != nil {
			return err
		}
	}
	if check := b.certificateCheck(time.Now()); check.Message != "" {
		b.log.Warn("certificate "+check.Message, slog.String("file", files.CertFile))
	}
	return nil
}

// certificateFor returns the public certificate if it covers the client's SNI name, or else the main certificate.
func (b *Broker) certificateFor(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	if b.publicCert != nil && hello != nil {
		if c, err := b.publicCert.Certificate(hello); err == nil && c.Leaf.VerifyHostname(hello.ServerName) == nil {
			return c, nil
		}
	}
	return b.cert.Certificate(hello)
}

// certificateExpiry returns the earlier expiry time of the main and the public certificate.
func (b *Broker) certificateExpiry() time.Time {
	if b.publicCert != nil && b.publicCert.NotAfter().Before(b.cert.NotAfter()) {
		return b.publicCert.NotAfter()
	}
	return b.cert.NotAfter()
}

func (b *Broker) openClientAuth(cfg *server.Config) (err error) {
	if cfg.ClientAuth, err = b.cfg.TLS.clientAuth(); err != nil || cfg.ClientAuth == server.ClientAuthNone {
		return err
	}
	if b.clientCAs, err = server.LoadClientCAs(b.cfg.TLS.ClientCAFile, nil, b.log); err != nil {
		return err
	}
	cfg.ClientCAs = b.clientCAs.Pool
	return nil
}

// certificateHosts returns the host names and addresses for a generated certificate.
func (b *Broker) certificateHosts() (hosts []string) {
	hosts = append(hosts, hostname())
	for _, addr := range []string{b.cfg.Advertise, b.cfg.Listen} {
		host, _, err := net.SplitHostPort(addr)
		if err != nil || host == "" {
			continue
		}
		if ip := net.ParseIP(host); ip == nil || !ip.IsUnspecified() {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// certificateCheck reports a certificate that has expired or soon will. The broker stays ready, because established
// connections are unaffected.
func (b *Broker) certificateCheck(now time.Time) admin.Check {
	c := admin.Check{Name: "certificate", Ready: true}
	at := b.certificateExpiry()
	switch left := at.Sub(now); {
	case left <= 0:
		c.Message = fmt.Sprintf("expired at %s, no client can connect: replace the certificate files, which are reloaded automatically", at.UTC().Format(time.RFC3339))
	case left < certificateWarningPeriod:
		c.Message = fmt.Sprintf("expires at %s: replace the certificate files, which are reloaded automatically", at.UTC().Format(time.RFC3339))
	}
	return c
}

func (b *Broker) certificates() []admin.Certificate {
	served := admin.Certificate{Name: "server", Problem: reloadProblem(b.cert.ReloadError())}
	if served.Problem == "" && b.publicCert != nil {
		served.Problem = reloadProblem(b.publicCert.ReloadError())
	}
	if c, err := b.cert.Certificate(nil); err == nil && c.Leaf != nil {
		served.Serial, served.NotAfter = pki.Serial(c.Leaf), c.Leaf.NotAfter
	}
	out := []admin.Certificate{served}
	if m := b.member; m != nil {
		peer := admin.Certificate{Name: "peer", Trusts: m.certFiles.Trusts()}
		if c, err := m.certFiles.Certificate(); err == nil && c.Leaf != nil {
			peer.Serial, peer.NotAfter = pki.Serial(c.Leaf), c.Leaf.NotAfter
		}
		peer.Problem = reloadProblem(m.certFiles.ReloadError())
		out = append(out, peer)
	}
	if b.adminCAs != nil {
		out = append(out, admin.Certificate{Name: "admin", Trusts: b.adminCAs.Serials(), Problem: reloadProblem(b.adminCAs.ReloadError())})
	}
	return out
}

// reloadProblem returns the text of a reload error, or "" if err is nil.
func reloadProblem(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
