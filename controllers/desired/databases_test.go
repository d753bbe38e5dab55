package desired

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
)

// postgresStream returns a FelixStream that is stored in PostgreSQL.
func postgresStream(tenant, secret, key string) *v1alpha1.FelixStream {
	s := &v1alpha1.FelixStream{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "orders"}}
	s.Spec.Durability, s.Spec.Tenant = v1alpha1.DurabilityPostgres, tenant
	s.Spec.Postgres = &v1alpha1.Postgres{SecretRef: v1alpha1.SecretKeyReference{Name: secret, Key: key}}
	return s
}

func TestConnectionStringKeysAreUnique(t *testing.T) {
	seen := map[string]string{}
	for _, tenant := range []string{"", "a", "a.b", "a.", "a_b"} {
		for _, secret := range []string{"a", "a.b", "b", "a-b"} {
			for _, key := range []string{"", "a", "b_a", ".a", "a.b"} {
				is := strings.Join([]string{tenant, secret, key}, " ")
				got, err := DSNKey(postgresStream(tenant, secret, key))
				if err != nil {
					t.Errorf("%s: %v", is, err)
				}
				if other, twice := seen[got]; twice {
					t.Errorf("%s is the key of %s and of %s", got, is, other)
				}
				seen[got] = is
			}
		}
	}
	if got, _ := DSNKey(postgresStream("", "db", "")); got != "shop.db_uri" {
		t.Errorf("got %s", got)
	}
	for name, s := range map[string]*v1alpha1.FelixStream{
		"a folder": postgresStream("", "db", "../other"), "too long": postgresStream("", strings.Repeat("x", 250), "uri"),
	} {
		if got, err := DSNKey(s); err == nil {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestDSNOfASecret(t *testing.T) {
	secret := func(label string, data map[string]string) *corev1.Secret {
		s := &corev1.Secret{Data: map[string][]byte{}}
		if label != "" {
			s.Labels = map[string]string{v1alpha1.LabelPostgres: label}
		}
		for k, v := range data {
			s.Data[k] = []byte(v)
		}
		return s
	}
	for name, c := range map[string]struct {
		secret *corev1.Secret
		reason string
	}{
		"well":              {secret("true", map[string]string{"uri": "postgres://"}), ""},
		"absent":            {nil, v1alpha1.ReasonSecretNotFound},
		"without a label":   {secret("", map[string]string{"uri": "postgres://"}), v1alpha1.ReasonSecretNotFound},
		"with another":      {secret("false", map[string]string{"uri": "postgres://"}), v1alpha1.ReasonSecretNotFound},
		"without the key":   {secret("true", map[string]string{"url": "postgres://"}), v1alpha1.ReasonSecretInvalid},
		"with nothing":      {secret("true", map[string]string{"uri": " \n"}), v1alpha1.ReasonSecretInvalid},
		"with far too much": {secret("true", map[string]string{"uri": strings.Repeat("x", maxDSNBytes+1)}), v1alpha1.ReasonSecretInvalid},
	} {
		text, reason, message := DSN(postgresStream("", "db", ""), c.secret)
		if reason != c.reason || (text == nil) != (reason != "") || (message == "") != (reason == "") {
			t.Errorf("%s: %q %s %s", name, text, reason, message)
		}
		if strings.Contains(message, "postgres://") {
			t.Errorf("%s: a secret is told: %s", name, message)
		}
	}
}

func TestDSNCopiesAreUpdatedAndKeptWhileUsed(t *testing.T) {
	text := func(s string) []byte { return []byte(s) }
	used := func(key string) bool { return key == "used" }
	for name, c := range map[string]struct{ sources, held, want map[string][]byte }{
		"new":                                    {map[string][]byte{"a": text("1")}, nil, map[string][]byte{"a": text("1")}},
		"changed":                                {map[string][]byte{"a": text("2")}, map[string][]byte{"a": text("1")}, map[string][]byte{"a": text("2")}},
		"the Secret is gone":                     {map[string][]byte{"a": nil}, map[string][]byte{"a": text("1")}, map[string][]byte{"a": text("1")}},
		"the Secret was never there":             {map[string][]byte{"a": nil}, nil, map[string][]byte{}},
		"no object, and the stream is there":     {nil, map[string][]byte{"used": text("1")}, map[string][]byte{"used": text("1")}},
		"no object, and no stream":               {nil, map[string][]byte{"b": text("1")}, map[string][]byte{}},
		"no object, and others that have theirs": {map[string][]byte{"a": text("1")}, map[string][]byte{"b": text("1")}, map[string][]byte{"a": text("1")}},
	} {
		if diff := cmp.Diff(c.want, DSNs(c.sources, c.held, used)); diff != "" {
			t.Errorf("%s (-want +got)\n%s", name, diff)
		}
	}
}

// Brokers read the connection string from the path at which the kubelet mounts its copy.
func TestDSNPathMatchesMount(t *testing.T) {
	b := broker()
	c := loadConfig(t, b, facts())
	if c.Postgres.Dir != dsnDir || !c.Postgres.Flat {
		t.Errorf("configuration %+v", c.Postgres)
	}
	pod := basePod(b, "h").Spec
	mounted := false
	for _, m := range pod.Containers[0].VolumeMounts {
		mounted = mounted || m.Name == volumeDSN && m.MountPath == dsnDir && m.ReadOnly && m.SubPath == "" // a subPath mount is never updated
	}
	for _, v := range pod.Volumes {
		if v.Name == volumeDSN && (v.Secret.SecretName != DSNSecretName(b) || v.Secret.Optional == nil || !*v.Secret.Optional || v.Secret.Items != nil) {
			t.Errorf("volume %+v", v.Secret)
		}
	}
	if !mounted {
		t.Error("it is not mounted")
	}
}
