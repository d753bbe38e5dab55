package broker

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"felix.dev/felix/internal/testkit"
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

func TestRelayWarnsOfTokenFilesWithoutAToken(t *testing.T) {
	dir := t.TempDir()
	good, empty, missing := filepath.Join(dir, "good"), filepath.Join(dir, "empty"), filepath.Join(dir, "missing")
	testkit.Must(t, os.WriteFile(good, []byte("token\n"), 0o600))
	testkit.Must(t, os.WriteFile(empty, []byte("\n"), 0o600))
	upstream := Upstream{TokenFile: good, Tokens: map[string]string{"a": empty, "b": missing}}
	got := upstream.tokenWarnings()
	if len(got) != 2 || !strings.Contains(got[0], empty+" is empty") || !strings.Contains(got[1], missing) {
		t.Errorf("warnings: got %q, want one for %s and one for %s", got, empty, missing)
	}
}
