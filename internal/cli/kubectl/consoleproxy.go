package kubectl

import (
	"crypto/subtle"
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync/atomic"

	"felix.dev/felix/broker/admin"
)

// consoleRequests are the API requests that the console sends. The proxy forwards no others.
var consoleRequests = []string{
	"GET /readyz", "GET /v1/cluster", "GET /v1/problems", "GET /v1/subscriptions", "GET /v1/consumer-groups", "GET /v1/streams",
	"GET /v1/streams/{tenant}/{namespace}/{stream}",
	"GET /v1/streams/{tenant}/{namespace}/{stream}/events",
	"GET /v1/streams/{tenant}/{namespace}/{stream}/records",
	"GET /v1/streams/{tenant}/{namespace}/{stream}/groups/{group}",
	"GET /v1/streams/{tenant}/{namespace}/{stream}/groups/{group}/dead-letters",
	"GET /v1/caches", "GET /v1/caches/{tenant}/{namespace}/{cache}", "GET /v1/caches/{tenant}/{namespace}/{cache}/events",
	"POST /v1/streams/{tenant}/{namespace}/{stream}/records",
}

// consoleProxy adds the user's broker credentials to a browser's requests. Other local users and web pages can also
// reach the proxy's port, so each API request must carry the session key.
type consoleProxy struct {
	key     string
	brokers []*admin.Client
	current atomic.Int64 // index of the element of p.brokers that receives requests
}

func (p *consoleProxy) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /ui/", p.forward)
	for _, pattern := range consoleRequests {
		mux.HandleFunc(pattern, p.authenticate)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// Reject DNS rebinding attacks, whose requests carry the attacking site's name in the Host header.
		if host := (&url.URL{Host: r.Host}).Hostname(); host != "localhost" && !net.ParseIP(host).IsLoopback() {
			http.Error(w, "the console is served only on localhost", http.StatusMisdirectedRequest)
			return
		}
		mux.ServeHTTP(w, r)
	})
}

func (p *consoleProxy) authenticate(w http.ResponseWriter, r *http.Request) {
	if subtle.ConstantTimeCompare([]byte(r.Header.Get("Authorization")), []byte("Bearer "+p.key)) != 1 {
		writeProxyError(w, &admin.Error{
			Status: http.StatusUnauthorized, Code: admin.CodeUnauthenticated, Retry: admin.RetryFatal,
			Message: "open the link that kubectl felix console printed",
		})
		return
	}
	p.forward(w, r)
}

// forward sends a request to the current broker. After a failure, later requests go to the next broker.
func (p *consoleProxy) forward(w http.ResponseWriter, r *http.Request) {
	current := p.current.Load()
	broker := p.brokers[current]
	fail := func(w http.ResponseWriter, r *http.Request, err error) {
		if r.Context().Err() == nil {
			p.current.CompareAndSwap(current, (current+1)%int64(len(p.brokers)))
		}
		writeProxyError(w, &admin.Error{Status: http.StatusBadGateway, Code: admin.CodeInternal, Retry: admin.RetryOutcomeUnknown, Message: oneLine(err)})
	}
	target, err := url.Parse(broker.BaseURL)
	token := ""
	if err == nil && broker.TokenSource != nil {
		token, err = broker.TokenSource()
	}
	if err != nil {
		fail(w, r, err)
		return
	}
	proxy := httputil.ReverseProxy{
		Transport: broker.HTTP.Transport, ErrorHandler: fail,
		// Discard the proxy's log, because the console itself reports interrupted responses.
		ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelError),
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(target)
			// Do not send the session key, or the cookies of other local applications, to the broker.
			r.Out.Header = http.Header{}
			if token != "" {
				r.Out.Header.Set("Authorization", "Bearer "+token)
			}
		},
	}
	proxy.ServeHTTP(w, r) // #nosec G704 -- the transport connects only to the broker's pod
}

func writeProxyError(w http.ResponseWriter, e *admin.Error) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(e.Status)
	_ = json.NewEncoder(w).Encode(e) // fails only if the browser has disconnected
}
