package broker

import (
	"strings"
	"testing"
)

func TestSettingsThatExposeTokensOrRecordsCauseWarnings(t *testing.T) {
	rules := []OIDCRule{{Group: "staff"}, {}}
	for name, c := range map[string]struct {
		admin Admin
		auth  Auth
		want  string
	}{
		"all interfaces": {admin: Admin{Listen: ":5001"}, want: "plain HTTP on :5001"},
		"TLS":            {admin: Admin{Listen: ":5001", TLS: true}},
		"disabled":       {admin: Admin{Listen: ":5001", Disabled: true}},
		"loopback":       {admin: Admin{Listen: "[::1]:5001"}},
		"OIDC rule":      {Admin{Disabled: true}, Auth{OIDC: []OIDCIssuer{{Rules: rules}}}, "auth.oidc[0].rules[1]: the rule has no condition"},
	} {
		cfg := Config{Admin: c.admin, Auth: c.auth}
		if got := strings.Join(cfg.securityWarnings(), "\n"); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got the warnings %q, want %q", name, got, c.want)
		}
	}
}
