package felixbroker

import (
	"context"
	"crypto/tls"
	"encoding/pem"
	"slices"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/controllers/pki"
)

// readPublicCert reads the certificate of spec.tls.public, if there is one, and adds its issuer to the clients' CA
// bundle. In-cluster clients must trust that issuer too, because they are also redirected to the advertised names.
func (r *Reconciler) readPublicCert(ctx context.Context, b *v1alpha1.FelixBroker, p *certificates) error {
	name := desired.PublicSecretName(b)
	if name == "" {
		return nil
	}
	data, err := r.secretData(ctx, r.cfg.Live, b, name)
	if err != nil {
		p.bundle = nil // a nil bundle leaves the clients' CA ConfigMap unchanged
		return err
	}
	pair, invalid := tls.X509KeyPair(data[pki.KeyCert], data[pki.KeyKey])
	if invalid == nil {
		p.publicPEM, p.bundle = data[pki.KeyCert], slices.Concat(p.bundle, issuerOf(data, pair.Certificate))
	} else {
		p.missingReason = "Secret " + name + " of spec.tls.public does not exist or lacks a valid " + pki.KeyCert + " and " + pki.KeyKey
	}
	return nil
}

// issuerOf returns a Secret's ca.crt or, because ACME issuers do not provide one, the last certificate of its chain.
func issuerOf(data pki.Data, chain [][]byte) []byte {
	if ca := data[pki.KeyBundle]; len(ca) > 0 {
		return ca
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: chain[len(chain)-1]})
}
