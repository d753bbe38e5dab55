package desired

import (
	"go/ast"
	"go/parser"
	"go/token"
	"strconv"
	"testing"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/crdtest"
)

// brokerActions returns the values of the broker's Action constants.
func brokerActions(t *testing.T) (all []string) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "../../broker/auth/permission.go", nil, parser.SkipObjectResolution)
	testkit.Must(t, err)
	for node := range ast.Preorder(file) {
		spec, ok := node.(*ast.ValueSpec)
		if !ok {
			continue
		}
		if kind, ok := spec.Type.(*ast.Ident); !ok || kind.Name != "Action" {
			continue
		}
		if text, ok := spec.Values[0].(*ast.BasicLit); ok {
			action, err := strconv.Unquote(text.Value)
			testkit.Must(t, err)
			all = append(all, action)
		}
	}
	if len(all) == 0 {
		t.Fatal("found no Action constants")
	}
	return all
}

func TestCRDAdmitsTheOIDCPermissionsThatBrokersAccept(t *testing.T) {
	crd := crdtest.Load(t, "felixbrokers")
	for _, action := range append(brokerActions(t), "stream.write", "cache.trim", "cache.reads") {
		for _, resource := range []string{"stream:a/*/*", "cluster:*", ""} {
			permission := action + ":" + resource
			object := crd.Read(t, "{apiVersion: felix.dev/v1alpha1, kind: FelixBroker, metadata: {name: a, namespace: b}, spec: {image: felix, "+
				"auth: {oidc: [{tenant: a, issuer: 'https://a.example', audiences: [a], rules: [{permissions: ['"+permission+"']}]}]}}}")
			b := broker()
			b.Spec.Auth.OIDC = []v1alpha1.OIDCIssuer{{
				Tenant: "a", Issuer: "https://a.example", Audiences: []string{"a"}, Rules: []v1alpha1.OIDCRule{{Permissions: []string{permission}}},
			}}
			config := loadConfig(t, b, facts())
			refusal, invalid := crd.Errors(t.Context(), object, nil).ToAggregate(), config.Validate()
			if (refusal == nil) != (invalid == nil) {
				t.Errorf("%s: the CRD reports %v, and the broker %v", permission, refusal, invalid)
			}
		}
	}
}
