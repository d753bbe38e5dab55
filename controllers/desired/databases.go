package desired

import (
	"bytes"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

// dsnDir is the mount path of the Secret with the PostgreSQL connection strings. It has no subdirectories.
const dsnDir = "/etc/felix/postgres"

// maxDSNBytes is the brokers' size limit for a connection string. DSN reports a longer string as invalid.
const maxDSNBytes = 64 << 10

// DSNSecretName returns the name of the Secret into which the connection strings of PostgreSQL FelixStreams are copied.
// This single Secret is always mounted, so adding a stream restarts no broker.
func DSNSecretName(b *v1alpha1.FelixBroker) string { return b.Name + "-dsn" }

// DSNName returns the name of a FelixStream's connection string in the catalog. Streams whose connection strings have
// the same name share a connection pool. The underscore is an unambiguous separator, because Secret names cannot
// contain underscores.
func DSNName(s *v1alpha1.FelixStream) string {
	ref := s.Spec.Postgres.SecretRef
	return ref.Name + "_" + ref.KeyOr(v1alpha1.DefaultPostgresKey)
}

// DSNKey returns the Secret key of the copied connection string, which is also the file name that brokers derive from
// DSNName. An error means that the names are too long or invalid, and is permanent.
func DSNKey(s *v1alpha1.FelixStream) (string, error) {
	return admin.FlatDSNFile(s.WireName().Tenant, DSNName(s))
}

// DSN returns a FelixStream's connection string from secret. If the string is missing or too long, DSN returns nil with
// a condition reason and message. A Secret without the label v1alpha1.LabelPostgres is treated as missing.
func DSN(s *v1alpha1.FelixStream, secret *corev1.Secret) (text []byte, reason, message string) {
	ref := s.Spec.Postgres.SecretRef
	if secret == nil || secret.Labels[v1alpha1.LabelPostgres] != "true" {
		return nil, v1alpha1.ReasonSecretNotFound, fmt.Sprintf(
			`no Secret %s with the label %s: "true" exists in this namespace`, ref.Name, v1alpha1.LabelPostgres)
	}
	key := ref.KeyOr(v1alpha1.DefaultPostgresKey)
	text, has := secret.Data[key]
	switch {
	case !has || len(bytes.TrimSpace(text)) == 0:
		return nil, v1alpha1.ReasonSecretInvalid, fmt.Sprintf("Secret %s has no value for key %s", ref.Name, key)
	case len(text) > maxDSNBytes:
		return nil, v1alpha1.ReasonSecretInvalid, fmt.Sprintf("Secret %s has %d bytes in key %s; the limit for a connection string is %d bytes", ref.Name, len(text), key, maxDSNBytes)
	}
	return text, "", ""
}

// DSNs returns the desired contents of the Secret from which brokers read connection strings. sources maps each key
// that a FelixStream references to the connection string, or to nil if the user's Secret is unavailable. current is the
// existing contents. An existing key is kept if its source is unavailable. An unreferenced key is kept while inUse
// reports true, because a retained stream outlives its FelixStream.
func DSNs(sources, current map[string][]byte, inUse func(key string) bool) map[string][]byte {
	out := make(map[string][]byte, len(sources))
	for key, text := range sources {
		if text != nil {
			out[key] = text
		}
	}
	for key, text := range current {
		_, wanted := sources[key]
		if _, fresh := out[key]; !fresh && (wanted || inUse(key)) {
			out[key] = text
		}
	}
	return out
}

// dsnVolume returns the volume with the PostgreSQL connection strings. The Secret is optional because most clusters
// have none. If the Secret is created later, the kubelet updates the volume.
func dsnVolume(b *v1alpha1.FelixBroker) corev1.Volume {
	v := secretVolume(volumeDSN, DSNSecretName(b))
	v.Secret.Optional = new(true)
	return v
}
