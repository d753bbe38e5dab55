package httpapi

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestCORS(t *testing.T) {
	const app = "https://app.example.com"
	for _, c := range []struct{ listed, origin, allowed, cookies string }{
		{app, app, app, "true"},
		{"https://App.example.com:443", app, app, "true"},
		{app, app + ".example.org", "", ""},
		{app, "null", "", ""},
		{"*", app, "*", ""},
	} {
		for method, status := range map[string]int{http.MethodOptions: 204, http.MethodGet: 404} {
			w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), method, "/", nil)
			r.Header.Set("Origin", c.origin)
			allowOrigins([]string{c.listed}, http.NotFoundHandler()).ServeHTTP(w, r)
			h := w.Header()
			if CheckOrigin(c.listed) != nil || w.Code != status || h.Get("Access-Control-Allow-Origin") != c.allowed || h.Get("Access-Control-Allow-Credentials") != c.cookies {
				t.Errorf("%s %+v: got %d %v", method, c, w.Code, h)
			}
		}
	}
	for _, origin := range []string{"", "null", "app.example.com", app + "/", "https://*.example.com", "https://user@example.com"} {
		if CheckOrigin(origin) == nil {
			t.Errorf("%q was accepted", origin)
		}
	}
}
