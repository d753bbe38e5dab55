package show

import (
	"fmt"
	"io"

	"felix.dev/felix/internal/cli/clusterops"
	"felix.dev/felix/internal/text/term"
)

// UnmanagedEntry is a stream or cache that brokers store without a FelixStream or FelixCache.
type UnmanagedEntry struct {
	Name       string `json:"name"` // TENANT/NAMESPACE/NAME
	Kind       string `json:"kind"` // "stream" or "cache"
	Broker     string `json:"broker"`
	Durability string `json:"durability"`
	Shards     int    `json:"shards"`
	Bytes      int64  `json:"bytes"`
	Partial    bool   `json:"partial,omitempty"` // whether Bytes lacks an unavailable shard
	Owner      string `json:"owner,omitempty"`   // NAMESPACE/NAME of the owning object, if that is in another namespace
}

func (e *UnmanagedEntry) size() string {
	return clusterops.Total(uint64(e.Bytes), e.Partial, term.Bytes)
}

// Shared prints a table of the streams and caches that other namespaces own.
func Shared(w io.Writer, all []UnmanagedEntry) {
	t := term.NewKubectlTable("SHARED", "KIND", "DURABILITY", "SHARDS", "BYTES", "BROKER", "OWNER")
	for _, e := range all {
		t.Row(e.Name, e.Kind, e.Durability, e.Shards, e.size(), e.Broker, e.Owner)
	}
	fmt.Fprint(w, t)
}

// Unmanaged prints a table of streams and caches that have no Kubernetes object.
func Unmanaged(w io.Writer, all []UnmanagedEntry) {
	t := term.NewKubectlTable("UNMANAGED", "KIND", "DURABILITY", "SHARDS", "BYTES", "BROKER")
	for _, e := range all {
		t.Row(e.Name, e.Kind, e.Durability, e.Shards, e.size(), e.Broker)
	}
	fmt.Fprint(w, t)
}
