package desired

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"

	felix "felix.dev/felix/broker"
	"felix.dev/felix/internal/testkit"
)

func TestTenantSettingsReachBrokers(t *testing.T) {
	b := broker()
	testkit.Must(t, yaml.UnmarshalStrict([]byte(`
auth:
  keepExpiredSessions: true
  oidc:
    - {tenant: a, issuer: 'https://a', audiences: [x], jwksURL: 'https://a/k', subjectClaim: s, groupsClaim: g, permissionsClaim: p,
       audienceClaim: client_id, rules: [{group: dev, claims: {verified: 'true'}, permissions: ['stream.publish:*']}]}
    - {tenant: b, issuer: 'https://b', audiences: [x], permissionsClaim: p, caBundle: not PEM}
tenantLimits:
  default: {connections: 1, subscriptions: 2, publishBytesPerSecond: 1Ki, publishBurstBytes: 2Ki}
  tenants: {unlimited: {}}
`), &b.Spec))
	ca := string(testkit.NewCA(t, "issuer").PEM())
	b.Spec.Auth.OIDC[0].CABundle = ca
	c := loadConfig(t, b, facts())
	testkit.Must(t, c.Validate())
	issuers := []felix.OIDCIssuer{{
		Tenant: "a", Issuer: "https://a", Audiences: []string{"x"}, JWKSURL: "https://a/k", CA: ca, SubjectClaim: "s", GroupsClaim: "g", PermissionsClaim: "p",
		AudienceClaim: "client_id",
		Rules:         []felix.OIDCRule{{Group: "dev", Claims: map[string]string{"verified": "true"}, Permissions: []string{"stream.publish:*"}}},
	}}
	limits := felix.TenantLimits{
		Default: felix.TenantLimit{Connections: 1, Subscriptions: 2, PublishBytesPerSecond: 1024, PublishBurstBytes: 2048},
		Tenants: map[string]felix.TenantLimit{"unlimited": {}},
	}
	if diff := cmp.Diff([]any{issuers, limits, true}, []any{c.Auth.OIDC, c.TenantLimits, c.Auth.KeepExpiredSessions}); diff != "" {
		t.Errorf("configuration (-want +got):\n%s", diff)
	}
	if _, problems := objects(t, b, facts()); len(problems) != 1 || problems[0].Field != "spec.auth.oidc[1].caBundle" {
		t.Errorf("problems %+v", problems)
	}
}
