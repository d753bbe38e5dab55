package httpapi

import (
	"crypto/sha256"
	_ "embed"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"
)

const scriptPath = "/v1/felix.js"

// script is the JavaScript client. `make js` builds it from client/js.
//
//go:embed felix.js
var script string

var scriptETag = sync.OnceValue(func() string { return fmt.Sprintf(`"%.12x"`, sha256.Sum256([]byte(script))) })

// serveScript serves the JavaScript client. It requires no token.
func serveScript(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Type", "text/javascript; charset=utf-8")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-cache") // browsers revalidate, so they load the new client after an upgrade
	h.Set("ETag", scriptETag())
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(transferTimeout)) // fails only on a closed connection
	http.ServeContent(w, r, "", time.Time{}, strings.NewReader(script))
}
