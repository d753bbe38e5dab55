package httpapi

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

const anyOrigin = "*"

// CheckOrigin returns an error unless origin is valid in a CORS allow-list: "*" or SCHEME://HOST[:PORT].
func CheckOrigin(origin string) error {
	u, err := url.Parse(origin)
	if origin == anyOrigin || err == nil && u.Host != "" && strings.EqualFold(origin, u.Scheme+"://"+u.Host) && !strings.Contains(origin, "*") {
		return nil
	}
	return fmt.Errorf("origin %q: must be * or SCHEME://HOST[:PORT] without a path, such as https://app.example.com", origin)
}

// canonicalOrigin returns an origin in the form that browsers send.
func canonicalOrigin(origin string) string {
	origin = strings.ToLower(origin)
	if strings.HasPrefix(origin, "https:") {
		return strings.TrimSuffix(origin, ":443")
	}
	return strings.TrimSuffix(origin, ":80")
}

// allowOrigins adds CORS headers for the listed origins and responds to preflight requests. An origin that matches only
// "*" may not use cookies.
func allowOrigins(origins []string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		header, origin := w.Header(), r.Header.Get("Origin")
		header.Set("Vary", "Origin")
		switch {
		case origin != anyOrigin && slices.ContainsFunc(origins, func(o string) bool { return canonicalOrigin(o) == origin }):
			header.Set("Access-Control-Allow-Origin", origin)
			header.Set("Access-Control-Allow-Credentials", "true")
		case slices.Contains(origins, anyOrigin):
			header.Set("Access-Control-Allow-Origin", anyOrigin)
		}
		if r.Method != http.MethodOptions {
			header.Set("Access-Control-Expose-Headers", "ETag, Retry-After, "+expiresHeader)
			next.ServeHTTP(w, r)
			return
		}
		header.Set("Access-Control-Allow-Methods", "GET, POST, PUT, DELETE")
		header.Set("Access-Control-Allow-Headers", "Authorization, Cache-Control, Content-Type, Idempotency-Key, Last-Event-ID, If-Match, If-None-Match, "+recordHeaders)
		header.Set("Access-Control-Max-Age", "600")
		w.WriteHeader(http.StatusNoContent)
	})
}
