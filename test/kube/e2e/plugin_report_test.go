//go:build e2e

package e2e

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	felixv1 "felix.dev/felix/api/v1alpha1"
)

// planted is a secret value that the test stores in an annotation.
const planted = "hunter2-of-the-tests"

// A support bundle is complete, but contains no Secret of the namespace, no token, and no value that is labelled as a
// secret.
func TestPluginReports(t *testing.T) {
	mustHave(t, os.Getenv("E2E_PLUGIN"), "E2E_PLUGIN")
	b := shared(t)
	token := b.token(t, "load")
	b.plant(t, map[string]string{"example.com/db-password": planted, "example.com/note": "postgres://app:" + planted + "@db/x and Bearer " + token})
	file := filepath.Join(t.TempDir(), "report.tar.gz")
	_, errs, err := b.plugin("", "report", "--to", file)
	if err != nil || errs != "" {
		t.Fatalf("report: %v, %s", err, errs)
	}
	files := unpacked(t, file)
	for name, text := range map[string]string{
		"status.txt": "FelixBroker " + b.namespace + "/" + b.name, "version.txt": "kubectl felix ", "felixbroker.yaml": "kind: FelixBroker",
		"cluster.json": `"leader"`, "configuration/felix.yaml": "data_dir", "events.txt": b.name, "not-in-it.txt": "",
		"streams/" + b.stream + ".yaml": "durability: Quorum", "logs/" + b.name + "-0.txt": `"msg"`, "metrics/" + b.name + "-2.txt": "felix_connections",
		"pods/" + b.name + "-1.yaml": "nodeName", "claims/data-" + b.name + "-2.yaml": "volumeName",
		"brokers/" + b.name + "-0-streams.json": b.stream, "brokers/" + b.name + "-1-readers.json": "",
	} {
		if got, ok := files[name]; !ok || !strings.Contains(got, text) {
			t.Errorf("%s (there: %t) does not say %q", name, ok, text)
		}
	}
	if gaps := files["not-in-it.txt"]; gaps != "" {
		t.Errorf("not in it:\n%s", gaps)
	}
	if note := files["felixbroker.yaml"]; !strings.Contains(note, "postgres://app:REDACTED@db/x and REDACTED") {
		t.Errorf("what was planted is not replaced:\n%s", note)
	}
	for what, secret := range b.secrets(t, token) {
		for name, text := range files {
			if strings.Contains(text, secret) {
				t.Errorf("%s has %s", name, what)
			}
		}
	}
	looks := regexp.MustCompile(`PRIVATE KEY|eyJ[A-Za-z0-9_-]{8,}\.eyJ|LS0tLS1CRUdJT|(?i:bearer +[a-z0-9._-]{20,})`)
	for name, text := range files {
		if found := looks.FindString(text); found != "" {
			t.Errorf("%s has what looks like a secret: %q", name, found)
		}
	}
	b.requireFailure(t, []string{"report", "--to", file}, "file exists")
}

// token returns a ServiceAccount token for the brokers.
func (b *broker) token(t *testing.T, account string) string {
	t.Helper()
	made, err := kube.kube.CoreV1().ServiceAccounts(b.namespace).CreateToken(suiteCtx, account,
		&authenticationv1.TokenRequest{Spec: authenticationv1.TokenRequestSpec{Audiences: []string{b.audience()}}}, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return made.Status.Token
}

// plant annotates the FelixBroker until the test ends.
func (b *broker) plant(t *testing.T, annotations map[string]string) {
	t.Helper()
	set := func(value func(string) string) error {
		var fields []string
		for k, v := range annotations {
			fields = append(fields, fmt.Sprintf("%q:%s", k, value(v)))
		}
		fb := &felixv1.FelixBroker{ObjectMeta: metav1.ObjectMeta{Namespace: b.namespace, Name: b.name}}
		patch := `{"metadata":{"annotations":{` + strings.Join(fields, ",") + `}}}`
		return kube.Patch(context.WithoutCancel(suiteCtx), fb, client.RawPatch("application/merge-patch+json", []byte(patch)), owner)
	}
	if err := set(func(v string) string { return fmt.Sprintf("%q", v) }); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = set(func(string) string { return "null" }) })
}

// secrets returns the values that must not appear in a bundle, keyed by description.
func (b *broker) secrets(t *testing.T, token string) map[string]string {
	t.Helper()
	all := map[string]string{"what was planted": planted, "a token": token, "the signature of a token": token[strings.LastIndex(token, ".")+1:]}
	var list corev1.SecretList
	if err := kube.List(suiteCtx, &list, client.InNamespace(b.namespace)); err != nil {
		t.Fatal(err)
	}
	keys := 0
	for _, s := range list.Items {
		for field, value := range s.Data {
			if strings.HasSuffix(field, ".crt") || field == "since" || len(value) < 16 { // certificates and timestamps are public
				continue
			}
			what := fmt.Sprintf("%s of Secret %s", field, s.Name)
			all[what+", in base64"] = base64.StdEncoding.EncodeToString(value)
			if lines := strings.Fields(string(bytes.TrimSpace(value))); strings.Contains(string(value), "PRIVATE KEY") {
				keys++
				all[what] = lines[len(lines)/2] // a line of the key material
			} else {
				all[what] = string(value)
			}
		}
	}
	if keys < 3 { // CA, brokers, operator
		t.Fatalf("%d private keys in the namespace: this looks for nothing", keys)
	}
	return all
}

// unpacked returns an archive's files, keyed by their names within its single directory.
func unpacked(t *testing.T, file string) map[string]string {
	t.Helper()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	files, folders := map[string]string{}, map[string]bool{}
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		folder, name, _ := strings.Cut(path.Clean(h.Name), "/")
		folders[folder], files[name] = true, string(text)
	}
	if len(folders) != 1 {
		t.Errorf("folders: %v", folders)
	}
	return files
}
