package felix

import (
	"strings"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/client"
)

// parseStream parses a stream name, such as "shop/orders", or "orders" in the default namespace.
func parseStream(s string) (client.Stream, error) { return parseName("stream", s) }

func parseName(kind, s string) (client.Stream, error) {
	namespace, name, found := strings.Cut(s, "/")
	if !found {
		namespace, name = catalog.DefaultNamespace, s
	}
	if namespace == "" || name == "" || strings.ContainsAny(name, "/:*") || strings.ContainsAny(namespace, ":*") {
		return client.Stream{}, usagef("%s %q: expected NAME or NAMESPACE/NAME, without ':' and '*'", kind, s)
	}
	return client.Stream{Namespace: namespace, Name: name}, nil
}

// formatStream formats a stream name in the form that parseStream accepts.
func formatStream(namespace, name string) string {
	if namespace == catalog.DefaultNamespace {
		return name
	}
	return namespace + "/" + name
}
