//go:build controllers

package controllers

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// operatorAccount is the operator's identity. It has only the permissions in config/rbac.
const operatorAccount = "system:serviceaccount:felix-system:felix-operator"

// grantPermissions applies config/rbac.
func grantPermissions(config *rest.Config) error {
	c, err := client.New(config, client.Options{})
	if err != nil {
		return err
	}
	namespace := &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "v1", "kind": "Namespace", "metadata": map[string]any{"name": "felix-system"},
	}}
	if err := c.Create(background(), namespace); err != nil {
		return err
	}
	for _, name := range []string{"policy.yaml", "role.yaml", "service_account.yaml", "bindings.yaml", "everywhere_binding.yaml"} {
		file, err := os.Open(filepath.Join("..", "..", "..", "config", "rbac", name))
		if err != nil {
			return err
		}
		defer file.Close()
		for documents := yaml.NewYAMLOrJSONDecoder(file, 4096); ; {
			var object unstructured.Unstructured
			if err := documents.Decode(&object.Object); errors.Is(err, io.EOF) {
				break
			} else if err != nil {
				return err
			}
			if len(object.Object) == 0 {
				continue
			}
			if err := c.Create(background(), &object); err != nil {
				return err
			}
		}
	}
	return nil
}

// asOperator makes config impersonate the operator, and fails the test on a denial by RBAC or an admission policy.
func (l *testEnv) asOperator(config *rest.Config) {
	config.Impersonate = rest.ImpersonationConfig{
		UserName: operatorAccount,
		Groups:   []string{"system:serviceaccounts", "system:serviceaccounts:felix-system", "system:authenticated"},
	}
	config.Wrap(func(next http.RoundTripper) http.RoundTripper {
		return roundTrip(func(r *http.Request) (*http.Response, error) {
			answer, err := next.RoundTrip(r)
			if err != nil || answer.StatusCode != http.StatusForbidden {
				return answer, err
			}
			text, err := io.ReadAll(answer.Body)
			_ = answer.Body.Close()
			answer.Body = io.NopCloser(bytes.NewReader(text))
			if bytes.Contains(text, []byte("cannot")) { // a terminating namespace also returns Forbidden
				l.Errorf("config/rbac does not allow %s %s: %s", r.Method, r.URL.Path, text)
			}
			return answer, err
		})
	})
}
