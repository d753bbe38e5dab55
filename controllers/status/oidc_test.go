package status

import (
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"

	"felix.dev/felix/api/v1alpha1"
)

func TestBroadOIDCRuleAppearsInTheStatus(t *testing.T) {
	b := broker()
	b.Spec.Auth.OIDC = []v1alpha1.OIDCIssuer{{Rules: []v1alpha1.OIDCRule{{Group: "staff"}, {}}}}
	got := meta.FindStatusCondition(Conditions(b, observation()), v1alpha1.ConditionOIDCRulesRestricted)
	if want := "spec.auth.oidc[0].rules[1]: "; got.Status != isFalse || !strings.HasPrefix(got.Message, want) {
		t.Errorf("got the condition %+v, want False with a message that starts with %q", got, want)
	}
}
