package httpapi

import (
	"io"
	"net/http"
)

// WithHealthChecks adds the paths that load balancers check without a token. /healthz always succeeds. /readyz and /
// succeed while ready returns true. The responses have no details, because this port may be public.
func WithHealthChecks(ready func() bool, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		path := r.URL.Path
		if path != "/" && path != "/readyz" && path != "/healthz" || r.Method != http.MethodGet && r.Method != http.MethodHead {
			next.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Cache-Control", "no-store")
		if path != "/healthz" && !ready() {
			http.Error(w, "not ready", http.StatusServiceUnavailable)
			return
		}
		_, _ = io.WriteString(w, "ok\n") // fails only if the client has disconnected
	})
}
