package felix

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestListAllTenants(t *testing.T) {
	f := &fakeAdmin{Server: httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := "own"
		if r.URL.Query().Get("tenant") == "" {
			name = "foreign"
		}
		kind := strings.TrimSuffix(strings.TrimPrefix(r.URL.Path, "/v1/"), "s")
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"%ss": [{"spec": {"tenant": "team-b", "namespace": "default", %[1]q: %[2]q}}]}`, kind, name)
	}))}
	defer f.Close()
	for command, want := range map[string]string{
		"stream list": "\nown ", "stream list -A": "\nteam-b   foreign ", "cache list": "\nown ", "cache list --all-tenants": "\nteam-b   foreign ",
	} {
		if got, _ := f.run(t, 0, strings.Fields(command)...); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q in it", command, got, want)
		}
	}
}
