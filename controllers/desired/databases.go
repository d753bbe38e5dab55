package desired

import (
	"bytes"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

// dsnDir is where brokers find connection strings, beside each other as a Secret has them.
const dsnDir = "/etc/felix/postgres"

// maxDSN bounds a connection string: brokers read no more.
const maxDSN = 64 << 10

// DSNSecretName names the Secret with the connection strings of a FelixBroker's streams that are in databases: copies of
// what FelixStreams name. It is one, and always mounted, so that another stream restarts nobody.
func DSNSecretName(b *v1alpha1.FelixBroker) string { return b.Name + "-dsn" }

// DSNName is what a FelixStream's stream calls its connection string in the catalog. Streams with the same Secret share
// its connections. No Secret's name has an underscore.
func DSNName(s *v1alpha1.FelixStream) string {
	ref := s.Spec.Postgres.SecretRef
	return ref.Name + "_" + ref.KeyOr(v1alpha1.DefaultPostgresKey)
}

// DSNKey is where the copy is, and the name of the file that brokers make of DSNName. An error says that the names are
// too long, or are none that a Secret and a key can have: no retry helps.
func DSNKey(s *v1alpha1.FelixStream) (string, error) {
	return admin.FlatDSNFile(s.WireName().Tenant, DSNName(s))
}

// DSN is the connection string that a Secret has for a FelixStream; nil: there is none, and reason and message say why.
// A Secret without the label is none.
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
	case len(text) > maxDSN:
		return nil, v1alpha1.ReasonSecretInvalid, fmt.Sprintf("Secret %s has %d bytes in key %s; the limit for a connection string is %d bytes", ref.Name, len(text), key, maxDSN)
	}
	return text, "", ""
}

// DSNs are the copies that there are to be. sources has what FelixStreams name, by key, nil for what their Secrets do not
// have now; held are the copies that there are. A copy whose source is gone stays as it is, and so does one that no
// FelixStream names as long as a stream of the brokers may use it: it outlives its object (Retain).
func DSNs(sources, held map[string][]byte, inUse func(key string) bool) map[string][]byte {
	out := make(map[string][]byte, len(sources))
	for key, text := range sources {
		if text != nil {
			out[key] = text
		}
	}
	for key, text := range held {
		_, wanted := sources[key]
		if _, fresh := out[key]; !fresh && (wanted || inUse(key)) {
			out[key] = text
		}
	}
	return out
}

// dsnVolume has the copies in the pod. It is optional, as most brokers have none; the kubelet brings what is new.
func dsnVolume(b *v1alpha1.FelixBroker) corev1.Volume {
	v := secretVolume(volumeDSN, DSNSecretName(b))
	v.Secret.Optional = new(true)
	return v
}
