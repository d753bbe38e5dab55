package desired

import (
	"cmp"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"felix.dev/felix/api/v1alpha1"
)

// CertificateKind is the kind of cert-manager's Certificate.
var CertificateKind = schema.GroupVersionKind{Group: "cert-manager.io", Version: "v1", Kind: "Certificate"}

// ServerSecretName returns the name of the Secret with the client-facing certificate, which the user, the operator or
// cert-manager provides.
func ServerSecretName(b *v1alpha1.FelixBroker) string {
	if b.Spec.TLS.Mode == v1alpha1.TLSSecret && b.Spec.TLS.SecretName != "" {
		return b.Spec.TLS.SecretName
	}
	return b.Name + "-server-tls"
}

// Certificate returns the cert-manager Certificate for the client-facing certificate, or nil if the spec requests none. It
// returns a Problem instead if cert-manager is not installed.
func Certificate(b *v1alpha1.FelixBroker, f Facts) (*unstructured.Unstructured, *Problem) {
	tls := &b.Spec.TLS
	if tls.Mode != v1alpha1.TLSCertManager || tls.IssuerRef == nil {
		return nil, nil
	}
	if !f.CertificateKind {
		return nil, certManagerMissingProblem("spec.tls.mode")
	}
	dns, ips := ServerNames(b)
	spec := certificateSpec(ServerSecretName(b), tls.IssuerRef, WithClusterDomain(dns, f.ClusterDomain))
	spec["duration"], spec["renewBefore"] = tls.Duration.Duration.String(), tls.RenewBefore.Duration.String()
	// cert-manager copies these labels to the Secret, so that the operator can adopt the Secret if the TLS mode changes
	// to Managed.
	spec["secretTemplate"] = map[string]any{"labels": toAnyMap(Labels(b))}
	if len(ips) > 0 {
		texts := make([]string, len(ips))
		for i, ip := range ips {
			texts[i] = ip.String()
		}
		spec["ipAddresses"] = toAnySlice(texts)
	}
	return newUnstructured(b, CertificateKind, ServerSecretName(b), spec), nil
}

// PublicSecretName returns the name of the Secret with the certificate of spec.tls.public, or "" if there is none.
func PublicSecretName(b *v1alpha1.FelixBroker) string {
	if b.Spec.TLS.Public == nil {
		return ""
	}
	return cmp.Or(b.Spec.TLS.Public.SecretName, b.Name+"-public-tls")
}

// publicCertificate is like Certificate for spec.tls.public. It requests no duration, because public CAs set their own.
func publicCertificate(b *v1alpha1.FelixBroker, f Facts) (*unstructured.Unstructured, *Problem) {
	public, name := b.Spec.TLS.Public, PublicSecretName(b)
	switch {
	case public == nil || public.IssuerRef == nil:
		return nil, nil
	case !f.CertificateKind:
		return nil, certManagerMissingProblem("spec.tls.public.issuerRef")
	}
	return newUnstructured(b, CertificateKind, name, certificateSpec(name, public.IssuerRef, public.DNSNames)), nil
}

func certificateSpec(secret string, issuer *v1alpha1.IssuerReference, names []string) map[string]any {
	return map[string]any{
		"secretName": secret,
		"dnsNames":   toAnySlice(names),
		"usages":     toAnySlice([]string{"digital signature", "server auth"}),
		"privateKey": map[string]any{"algorithm": "ECDSA", "size": int64(256), "rotationPolicy": "Always"},
		"issuerRef":  map[string]any{"name": issuer.Name, "kind": issuer.Kind, "group": issuer.Group},
	}
}

func certManagerMissingProblem(field string) *Problem {
	return &Problem{
		Condition: v1alpha1.ConditionSupported, Field: field, Reason: v1alpha1.ReasonInvalid,
		Message: "cert-manager is not installed, so the certificate cannot be issued; install cert-manager or use another source",
	}
}
