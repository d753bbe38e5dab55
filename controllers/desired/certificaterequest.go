package desired

import (
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"felix.dev/felix/api/v1alpha1"
)

// CertificateKind is cert-manager's kind.
var CertificateKind = schema.GroupVersionKind{Group: "cert-manager.io", Version: "v1", Kind: "Certificate"}

// ServerSecretName names the Secret with the certificate that clients see: the user's, or one that the operator or
// cert-manager makes.
func ServerSecretName(b *v1alpha1.FelixBroker) string {
	if b.Spec.TLS.Mode == v1alpha1.TLSSecret && b.Spec.TLS.SecretName != "" {
		return b.Spec.TLS.SecretName
	}
	return b.Name + "-server-tls"
}

// Certificate asks cert-manager for the certificate that clients see; nil: nobody wants one from it, or there is no
// cert-manager, and then the problem says so.
func Certificate(b *v1alpha1.FelixBroker, f Facts) (*unstructured.Unstructured, *Problem) {
	tls := &b.Spec.TLS
	if tls.Mode != v1alpha1.TLSCertManager || tls.IssuerRef == nil {
		return nil, nil
	}
	if !f.CertificateKind {
		return nil, &Problem{
			Condition: v1alpha1.ConditionSupported, Field: "spec.tls.mode", Reason: v1alpha1.ReasonInvalid,
			Message: "cert-manager is not installed, so the server certificate cannot be issued; install cert-manager or use another TLS mode",
		}
	}
	dns, ips := ServerNames(b)
	spec := map[string]any{
		"secretName":  ServerSecretName(b),
		"duration":    tls.Duration.Duration.String(),
		"renewBefore": tls.RenewBefore.Duration.String(),
		"dnsNames":    items(WithClusterDomain(dns, f.ClusterDomain)),
		"usages":      items([]string{"digital signature", "server auth"}),
		"privateKey":  map[string]any{"algorithm": "ECDSA", "size": int64(256), "rotationPolicy": "Always"},
		"issuerRef":   map[string]any{"name": tls.IssuerRef.Name, "kind": tls.IssuerRef.Kind, "group": tls.IssuerRef.Group},
		// These labels let the operator adopt the Secret when the mode changes to Managed.
		"secretTemplate": map[string]any{"labels": fields(Labels(b))},
	}
	if len(ips) > 0 {
		texts := make([]string, len(ips))
		for i, ip := range ips {
			texts[i] = ip.String()
		}
		spec["ipAddresses"] = items(texts)
	}
	return untyped(b, CertificateKind, ServerSecretName(b), spec), nil
}
