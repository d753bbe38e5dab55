package v1alpha1

// WireName is the full name by which clients address a stream.
type WireName struct {
	Tenant, Namespace, Stream string
}

// String returns the name as TENANT/NAMESPACE/STREAM.
func (n WireName) String() string { return n.Tenant + "/" + n.Namespace + "/" + n.Stream }

// WireName returns the stream's full name, with defaults applied.
func (s *FelixStream) WireName() WireName {
	return WireName{
		Tenant:    stringOr(s.Spec.Tenant, s.Namespace),
		Namespace: stringOr(s.Spec.StreamNamespace, "default"),
		Stream:    stringOr(s.Spec.StreamName, s.Name),
	}
}

func stringOr(text, fallback string) string {
	if text == "" {
		return fallback
	}
	return text
}
