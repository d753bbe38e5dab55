package kubeauth

import (
	"encoding/pem"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/client-go/rest"

	"felix.dev/felix/internal/testkit"
)

func TestAPIServerFilesSavedOnWindows(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Received", r.Header.Get("Authorization"))
	}))
	defer server.Close()
	dir := t.TempDir()
	save := func(name, text string) string {
		path := filepath.Join(dir, name)
		testkit.Must(t, os.WriteFile(path, []byte("\ufeff"+text+"\r\n"), 0o600))
		return path
	}
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	var logged strings.Builder
	log := slog.New(slog.NewTextHandler(&logged, nil))
	cfg, err := Server{URL: server.URL, CAFile: save("ca", string(ca)), TokenFile: save("token", "first"), Log: log}.config()
	testkit.Must(t, err)
	client, err := rest.HTTPClientFor(cfg)
	testkit.Must(t, err)
	for _, step := range [][2]string{{"first", "first"}, {"renewed", "renewed"}, {"", "renewed"}, {"", "renewed"}} {
		save("token", step[0])
		token := step[1]
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL, nil)
		testkit.Must(t, err)
		res, err := client.Do(req)
		testkit.Must(t, err)
		testkit.Must(t, res.Body.Close())
		if got := res.Header.Get("Received"); got != "Bearer "+token {
			t.Errorf("got %q, want the token %q", got, token)
		}
	}
	if n := strings.Count(logged.String(), "token not reloaded"); n != 1 {
		t.Errorf("the unusable file was logged %d times:\n%s", n, logged.String())
	}
}
