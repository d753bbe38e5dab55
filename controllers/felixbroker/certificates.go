package felixbroker

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
	"felix.dev/felix/controllers/fleet"
	"felix.dev/felix/controllers/pki"
)

// certificates is the result of reconciling a FelixBroker's TLS Secrets.
type certificates struct {
	pkiOutput pki.Output
	// bundle is the CA bundle for clients. It includes the CA of an externally issued server certificate.
	bundle []byte
	// missingReason explains why the external server certificate or the public certificate is unavailable, or is empty.
	missingReason string
	// serverPEM is the server certificate, if it was issued externally.
	serverPEM []byte
	// publicPEM is the certificate of spec.tls.public.
	publicPEM []byte
}

func leafSecretName(b *v1alpha1.FelixBroker, leaf string) string {
	switch leaf {
	case pki.NameServer:
		return desired.ServerSecretName(b)
	case pki.NamePeer:
		return desired.PeerSecretName(b)
	default:
		return desired.OperatorSecretName(b)
	}
}

// operatorIdentity returns the operator's client credentials for the brokers, or nil if they have not been issued yet.
func (r *Reconciler) operatorIdentity(ctx context.Context, b *v1alpha1.FelixBroker) (*fleet.Identity, error) {
	data, err := r.secretData(ctx, r.cfg.Client, b, desired.OperatorSecretName(b))
	if err != nil || data == nil {
		return nil, err
	}
	return identityOf(data), nil
}

func identityOf(data pki.Data) *fleet.Identity {
	return &fleet.Identity{CA: data[pki.KeyBundle], Certificate: data[pki.KeyCert], Key: data[pki.KeyKey]}
}

func (r *Reconciler) secretData(ctx context.Context, reader client.Reader, b *v1alpha1.FelixBroker, name string) (pki.Data, error) {
	secret, err := readSecret(ctx, reader, b.Namespace, name)
	if secret == nil {
		return nil, err
	}
	return secret.Data, nil
}

// readSecret returns nil and no error if the Secret does not exist.
func readSecret(ctx context.Context, reader client.Reader, namespace, name string) (*corev1.Secret, error) {
	secret := &corev1.Secret{}
	switch err := reader.Get(ctx, types.NamespacedName{Namespace: namespace, Name: name}, secret); {
	case apierrors.IsNotFound(err):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("read Secret %s: %w", name, err)
	}
	return secret, nil
}

// reconcileCertificates issues and renews certificates. If the returned certificates are nil, nothing was stored and
// the existing certificates remain in use.
func (r *Reconciler) reconcileCertificates(ctx context.Context, b *v1alpha1.FelixBroker, s *snapshot) (*certificates, error) {
	managed := b.Spec.TLS.Mode == v1alpha1.TLSManaged
	in := pki.Input{
		Now: r.cfg.Clock.Now(), Leaves: map[string]pki.Data{}, Wanted: r.wantedLeaves(b),
		Duration: b.Spec.TLS.Duration.Duration, RenewBefore: b.Spec.TLS.RenewBefore.Duration,
		Rotate: b.Annotations[pki.RotateAnnotation], Hold: r.cfg.RotationHold, Brokers: runningBrokers(s),
	}
	ca, err := r.readCA(ctx, b)
	if err != nil {
		return nil, err
	}
	r.activeSince.CompareAndSwap(nil, new(in.Now))
	in.CA, in.ActiveSince = ca, *r.activeSince.Load()
	// Clients do not need the operator's CA for an externally issued server certificate.
	if managed && pki.PhaseOf(ca) == pki.PhaseTrustBoth {
		if in.Copies, err = r.bundleCopies(ctx, b); err != nil {
			return nil, err
		}
	}
	for _, leaf := range in.Wanted {
		data, err := r.secretData(ctx, r.cfg.Client, b, leafSecretName(b, leaf.Name))
		if err != nil {
			return nil, err
		}
		if data != nil {
			in.Leaves[leaf.Name] = data
		}
	}
	out, err := pki.Step(in)
	if err != nil {
		return nil, fmt.Errorf("reconcile certificates: %w", err)
	}
	// Store the CA first, so that no bundle or certificate refers to a CA whose key was never saved. If a user deleted
	// the CA's Secret after it was read, do not recreate the Secret, because the key may be compromised.
	if _, err := r.applyObject(ctx, b, caSecret(b, s.claims, out.CA), ca == nil); err != nil {
		return nil, err
	}
	r.recordCertificateEvents(b, out.Events)
	p := &certificates{pkiOutput: out, bundle: out.Bundle}
	if !managed {
		if err := r.readExternalServerCert(ctx, b, p); err != nil {
			return p, err
		}
	}
	// Store the leaves before readPublicCert adds the public issuer to the bundle. The operator's own Secret receives a
	// copy of the bundle, and the operator must not trust that issuer.
	err = r.storeLeaves(ctx, b, p)
	return p, errors.Join(err, r.readPublicCert(ctx, b, p))
}

// readCA returns the data of the CA's Secret, or nil if there is none. A Secret that has outlived its FelixBroker and all
// its PVCs is about to be garbage collected. It is not adopted, because the new cluster must have its own CA.
func (r *Reconciler) readCA(ctx context.Context, b *v1alpha1.FelixBroker) (pki.Data, error) {
	secret, err := readSecret(ctx, r.cfg.Client, b.Namespace, desired.CAName(b))
	if err == nil && secret == nil {
		// Confirm a cache miss with the API server. A stale cache would otherwise cause a second CA to be generated.
		secret, err = readSecret(ctx, r.cfg.Live, b.Namespace, desired.CAName(b))
	}
	if secret == nil {
		return nil, err
	}
	otherKind := func(o metav1.OwnerReference) bool { return o.Kind != claimKind }
	if len(secret.OwnerReferences) == 0 || slices.ContainsFunc(secret.OwnerReferences, otherKind) {
		return secret.Data, nil
	}
	for _, owner := range secret.OwnerReferences {
		var claim corev1.PersistentVolumeClaim
		err := r.cfg.Live.Get(ctx, types.NamespacedName{Namespace: b.Namespace, Name: owner.Name}, &claim)
		if client.IgnoreNotFound(err) != nil {
			return nil, fmt.Errorf("read PVC %s: %w", owner.Name, err)
		}
		if err == nil && claim.UID == owner.UID {
			return secret.Data, nil
		}
	}
	return nil, &terminatingError{kind: "Secret", name: secret.Name}
}

// readExternalServerCert reads a server certificate that the user or cert-manager provides, and adds its CA to the bundle.
func (r *Reconciler) readExternalServerCert(ctx context.Context, b *v1alpha1.FelixBroker, p *certificates) error {
	name := desired.ServerSecretName(b)
	data, err := r.secretData(ctx, r.cfg.Live, b, name)
	if err != nil {
		return err
	}
	if len(data[pki.KeyCert]) == 0 || len(data[pki.KeyKey]) == 0 {
		p.missingReason = "Secret " + name + " does not exist or lacks " + pki.KeyCert + " or " + pki.KeyKey
		return nil
	}
	p.serverPEM = data[pki.KeyCert]
	if other := data[pki.KeyBundle]; len(other) > 0 && !bytes.Contains(p.bundle, bytes.TrimSpace(other)) {
		p.bundle = bytes.Join([][]byte{bytes.TrimSpace(p.bundle), bytes.TrimSpace(other), nil}, []byte("\n"))
	}
	return nil
}

func (r *Reconciler) storeLeaves(ctx context.Context, b *v1alpha1.FelixBroker, p *certificates) error {
	var problems []error
	for _, leaf := range r.wantedLeaves(b) {
		data := p.pkiOutput.Leaves[leaf.Name]
		if leaf.Name == pki.NameOperator && !bytes.Equal(data[pki.KeyBundle], p.bundle) {
			// The operator must also trust an externally issued server certificate.
			data = pki.Data{pki.KeyCert: data[pki.KeyCert], pki.KeyKey: data[pki.KeyKey], pki.KeyBundle: p.bundle}
			p.pkiOutput.Leaves[leaf.Name] = data
		}
		if _, err := r.apply(ctx, b, newSecret(b, leafSecretName(b, leaf.Name), corev1.SecretTypeTLS, data)); err != nil {
			problems = append(problems, err)
		}
	}
	return errors.Join(problems...)
}

const claimKind = "PersistentVolumeClaim"

// caSecret returns the Secret of the CA. PVCs that outlive the FelixBroker own it too, so the garbage collector deletes it
// with the last of them. A FelixBroker that resumes the cluster on those PVCs adopts the CA that the clients trust.
func caSecret(b *v1alpha1.FelixBroker, claims []corev1.PersistentVolumeClaim, data pki.Data) *corev1.Secret {
	secret := newSecret(b, desired.CAName(b), corev1.SecretTypeOpaque, data)
	if !b.HasStorage() || b.Spec.Storage.WhenDeleted == v1alpha1.ClaimDelete {
		return secret
	}
	var owners []metav1.OwnerReference
	for i := range claims {
		owners = append(owners, metav1.OwnerReference{APIVersion: "v1", Kind: claimKind, Name: claims[i].Name, UID: claims[i].UID})
	}
	// The cache lists objects in any order, and a new order would cause a write.
	slices.SortFunc(owners, func(x, y metav1.OwnerReference) int { return cmp.Compare(x.Name, y.Name) })
	secret.OwnerReferences = append(secret.OwnerReferences, owners...)
	return secret
}

func newSecret(b *v1alpha1.FelixBroker, name string, kind corev1.SecretType, data pki.Data) *corev1.Secret {
	return &corev1.Secret{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Secret"},
		ObjectMeta: metav1.ObjectMeta{
			Name: name, Namespace: b.Namespace, Labels: desired.Labels(b),
			OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(b, v1alpha1.GroupVersion.WithKind(v1alpha1.BrokerKind))},
		},
		Type: kind, Data: data,
	}
}

func (r *Reconciler) wantedLeaves(b *v1alpha1.FelixBroker) []pki.Leaf {
	names, addresses := desired.ServerNames(b)
	names = desired.WithClusterDomain(names, r.cfg.ClusterDomain)
	for _, a := range addresses {
		names = append(names, a.String())
	}
	return pki.Leaves(b.Namespace, desired.HeadlessServiceName(b), nil, names, b.Spec.TLS.Mode == v1alpha1.TLSManaged)
}

// untilNextCheck returns the time until the certificates must be checked again, or 0 if it is unknown.
func (p *certificates) untilNextCheck(now time.Time) time.Duration {
	if p == nil || p.pkiOutput.Next.IsZero() {
		return 0
	}
	return max(p.pkiOutput.Next.Sub(now), time.Second)
}
