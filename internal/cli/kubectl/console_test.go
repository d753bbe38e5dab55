package kubectl

import (
	"bufio"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
)

func TestConsoleForwardsToBrokers(t *testing.T) {
	for _, account := range []string{"", "viewer"} {
		t.Run("account="+account, func(t *testing.T) {
			w := newTestEnv(t)
			w.Brokers.Allow("viewer")
			w.Brokers.Refuse("felix-0")
			output, stdout := io.Pipe()
			command := w.start(nil, stdout, "console", "felix", "--no-browser", "--account", account)
			link, err := bufio.NewReader(output).ReadString('\n')
			if err != nil {
				t.Fatal(err)
			}
			base, key, _ := strings.Cut(strings.TrimSpace(link), "/ui/#token=")
			browser := &admin.Client{BaseURL: base, Token: key}
			if streams, err := browser.Streams(t.Context(), "", ""); err != nil || len(streams) != 1 {
				t.Errorf("streams: %v, %v", streams, err)
			}
			command.stop(nil)
			if status := command.wait(t); status != 0 {
				t.Errorf("status %d: %s", status, command.stderr)
			}
			needs, _ := documented(t, "console")
			for _, asked := range w.UsedPermissions() {
				if account == "" && !slices.Contains(needs, asked) {
					t.Errorf("permission %q is not documented", asked)
				}
			}
		})
	}
}

func TestConsoleReportsMissingPermissions(t *testing.T) {
	needs, _ := documented(t, "console")
	for _, permission := range needs {
		w := newTestEnv(t)
		w.Deny(permission)
		w.fails("missing permission to "+permission, "console", "felix", "--no-browser")
	}
}

func TestConsoleProxy(t *testing.T) {
	up := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" || r.Header.Get("Cookie") != "" {
			t.Errorf("the browser's credentials reached the broker: %v", r.Header)
		}
	}))
	defer up.Close()
	failing := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer failing.Close()
	proxy := &consoleProxy{key: "key", brokers: []*admin.Client{{BaseURL: failing.URL, HTTP: failing.Client()}, {BaseURL: up.URL, HTTP: up.Client()}}}
	for _, c := range []struct {
		name, method, target, key string
		want                      int
	}{
		{"failing broker", http.MethodGet, "localhost/v1/streams", "key", http.StatusBadGateway},
		{"next broker", http.MethodGet, "localhost/v1/streams", "key", http.StatusOK},
		{"static file", http.MethodGet, "127.0.0.1:8001/ui/main.js", "", http.StatusOK},
		{"publish", http.MethodPost, "localhost/v1/streams/t/n/s/records", "key", http.StatusOK},
		{"group settings", http.MethodGet, "localhost/v1/streams/t/n/s/groups/a%2Fb", "key", http.StatusOK},
		{"dead letters", http.MethodGet, "localhost/v1/streams/t/n/s/groups/g/dead-letters", "key", http.StatusOK},
		{"group change", http.MethodPut, "localhost/v1/streams/t/n/s/groups/g", "key", http.StatusMethodNotAllowed},
		{"no key", http.MethodPost, "localhost/v1/streams/t/n/s/records", "", http.StatusUnauthorized},
		{"wrong key", http.MethodGet, "localhost/v1/streams", "other", http.StatusUnauthorized},
		{"other host", http.MethodGet, "other.test/ui/", "key", http.StatusMisdirectedRequest},
		{"deletion", http.MethodDelete, "localhost/v1/streams/t/n/s", "key", http.StatusMethodNotAllowed},
		{"cluster change", http.MethodPost, "localhost/v1/cluster/balance", "key", http.StatusNotFound},
	} {
		r := httptest.NewRequestWithContext(t.Context(), c.method, "http://"+c.target, nil)
		r.Header.Set("Authorization", "Bearer "+c.key)
		r.Header.Set("Cookie", "other=1")
		w := httptest.NewRecorder()
		proxy.handler().ServeHTTP(w, r)
		if w.Code != c.want {
			t.Errorf("%s: status %d, want %d", c.name, w.Code, c.want)
		}
	}
}

func TestBrowserReceivesLinkInFile(t *testing.T) {
	program := filepath.Join(t.TempDir(), "browser")
	if err := os.WriteFile(program, []byte("#!/bin/sh\ncp \"$1\" \"$0.html\"\n"), 0o700); err != nil { // #nosec G306 -- a script
		t.Fatal(err)
	}
	const link = "http://felix.test/ui/#token=key"
	cleanup, err := openBrowser(t.Context(), program, link)
	if err != nil {
		t.Fatal(err)
	}
	defer cleanup()
	testkit.Eventually(t, "the browser reads the redirect", func() bool {
		page, err := os.ReadFile(program + ".html")
		return err == nil && strings.Contains(string(page), "url="+link)
	})
}
