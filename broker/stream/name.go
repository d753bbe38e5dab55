package stream

// Name is the fully qualified name of a stream.
type Name struct {
	Tenant, Namespace, Stream string
}

// String returns "tenant/namespace/stream", the form that permissions are checked against.
func (n Name) String() string { return n.Tenant + "/" + n.Namespace + "/" + n.Stream }
