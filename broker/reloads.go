package broker

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"felix.dev/felix/internal/base/background"
)

const reloadCheckInterval = 15 * time.Second

// watchReloads starts the goroutine that reports key and certificate files that cannot be reloaded. The broker otherwise
// reads them only when a client or peer needs them, and then continues with their last valid version.
func (b *Broker) watchReloads(context.Context) error {
	b.checkReloads()
	b.tasks.Go(func() {
		ticker := time.NewTicker(reloadCheckInterval)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
				b.checkReloads()
			case <-b.stopped:
				return
			}
		}
	})
	return nil
}

// checkReloads reloads the files that have changed, and reports each outcome under the name of its setting.
func (b *Broker) checkReloads() {
	report := func(setting string, err error) { b.background.Report(background.FileReload, setting, err) }
	if files := b.keys.files; files != nil {
		tenants := b.tenantsWithoutKeys()
		before := b.keylessTenants.Swap(&tenants)
		for _, tenant := range tenants {
			if before == nil || !slices.Contains(*before, tenant) {
				b.log.Warn("key file has no Ed25519 key, so all of the tenant's signed tokens are rejected", slog.String("tenant", tenant))
			}
		}
		problems := files.Problems()
		for tenant := range b.cfg.Auth.Keys {
			report("auth.keys."+tenant, problems[tenant])
		}
	}
	report("tls.cert_file", b.cert.ReloadError())
	if b.publicCert != nil {
		report("tls.public_cert_file", b.publicCert.ReloadError())
	}
	if b.clientCAs != nil {
		report("tls.client_ca_file", b.clientCAs.ReloadError())
	}
	if b.adminCAs != nil {
		report("admin.client_ca_file", b.adminCAs.ReloadError())
	}
	if m := b.member; m != nil {
		_, _ = m.certFiles.Certificate() // reads the files, and never fails
		m.certFiles.CAs()
		report("cluster.ca_file, cert_file or key_file", m.certFiles.ReloadError())
	}
}
