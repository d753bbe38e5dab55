package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"felix.dev/felix/broker/catalog"
)

// auditedServer is a server whose log a test can read. It serves requests on the test's goroutine.
type auditedServer struct {
	*testServer

	api *Server
	log bytes.Buffer
}

func newAuditedServer(t *testing.T) *auditedServer {
	t.Helper()
	h, _ := newClusterTestServer(t)
	orders := Name{Tenant: "shop", Namespace: "default", Stream: "orders"}
	h.create(orders, orders.CacheName().EntryName())
	h.subs.subs = []Subscription{{ID: 7, Name: orders}}
	s, cfg := &auditedServer{testServer: h}, h.cfg
	cfg.Log = slog.New(slog.NewJSONHandler(&s.log, nil))
	var err error
	if s.api, err = New(cfg); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *auditedServer) administrator() string {
	return s.token(systemTenant, "tenant.manage:*", "cache.manage:*", "stream.manage:*", "stream.publish:*", "stream.subscribe:*")
}

// send returns the lines with a result that a request has logged.
func (s *auditedServer) send(t *testing.T, h http.Handler, method, target, token, body string) (lines []map[string]any) {
	t.Helper()
	s.log.Reset()
	r := httptest.NewRequestWithContext(t.Context(), method, target, strings.NewReader(body))
	r.Header.Set("Authorization", "Bearer "+token)
	h.ServeHTTP(httptest.NewRecorder(), r)
	if strings.Contains(s.log.String(), token) {
		t.Errorf("%s %s logged the token: %s", method, target, &s.log)
	}
	for text := range strings.Lines(s.log.String()) {
		var line map[string]any
		if err := json.Unmarshal([]byte(text), &line); err != nil {
			t.Fatal(err)
		}
		if line["result"] != nil {
			lines = append(lines, line)
		}
	}
	return lines
}

func wantLine(t *testing.T, lines []map[string]any, want map[string]any) {
	t.Helper()
	if len(lines) != 1 {
		t.Fatalf("got lines %v, want one with %v", lines, want)
	}
	for key, value := range want {
		if lines[0][key] != value {
			t.Errorf("%s is %v, want %v, in %v", key, lines[0][key], value, lines[0])
		}
	}
}

// Each registered route receives its example from the OpenAPI document.
func TestEveryChangingRouteIsAudited(t *testing.T) {
	routes, paths, served := routeRecorder{}, readOpenAPI(t).Paths, map[string]bool{}
	shared := newAuditedServer(t)
	shared.api.register(routes)
	for pattern, h := range routes {
		w, target := httptest.NewRecorder(), pattern
		h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodOptions, "/", nil))
		for _, p := range paths[pattern].Parameters {
			target = strings.ReplaceAll(target, "{"+p.Name+"}", fmt.Sprint(p.Example))
		}
		for method := range strings.SplitSeq(strings.Replace(w.Header().Get("Allow"), ", HEAD", "", 1), ", ") {
			route := method + " " + pattern
			served[route] = true
			t.Run(route, func(t *testing.T) {
				op := paths[pattern].operations()[method]
				if op == nil {
					t.Fatal("the route has no example in the OpenAPI document, or does not use byMethod")
				}
				if method != http.MethodGet && auditActions[route] == "" {
					t.Error("auditActions must name the route's action, or declare it unaudited")
				}
				s, body := shared, string(op.RequestBody.Content["application/json"].Example)
				copies := method == http.MethodGet && slices.Contains([]string{logPattern, statePattern, standbyStatePattern}, pattern)
				if method == http.MethodDelete || method == http.MethodPatch || copies { // must not affect the other examples
					s = newAuditedServer(t)
				}
				denied := s.send(t, s.api.Handler(), method, target, s.token("t1", "stream.read:*"), body)
				lines := s.send(t, s.api.Handler(), method, target, s.administrator(), body)
				if copies {
					wantLine(t, append(lines, denied...), map[string]any{"audit": true, "action": "stream.copy", "subject": "alice"})
					return
				}
				if method == http.MethodGet || auditActions[route] == unaudited {
					if len(lines)+len(denied) > 0 {
						t.Errorf("got lines %v and %v, want none", lines, denied)
					}
					return
				}
				wantLine(t, denied, map[string]any{"audit": nil, "result": "rejected", "tenant": "t1"})
				wantLine(t, lines, map[string]any{
					"audit": true, "result": "ok", "subject": "alice", "tenant": systemTenant, "protocol": "admin", "remote": "192.0.2.1:1234",
				})
				if lines[0]["object"] == nil || lines[0]["action"] == nil {
					t.Errorf("the line lacks its action or object: %v", lines[0])
				}
			})
		}
	}
	for route := range auditActions {
		if !served[route] {
			t.Errorf("auditActions has the unknown route %s", route)
		}
	}
}

func TestNewRouteIsAuditedByDefault(t *testing.T) {
	s, mux := newAuditedServer(t), http.NewServeMux()
	mux.Handle("/v1/things/{tenant}/{thing}", s.api.byMethod(map[string]handler{
		http.MethodPut: s.api.authenticated(func(_ http.ResponseWriter, r *http.Request, _ Principal) error {
			return readJSON(r, new(map[string]any))
		}),
	}))
	wantLine(t, s.send(t, mux, http.MethodPut, "/v1/things/shop/a", s.administrator(), `{"size":1,"token":"x"}`), map[string]any{
		"audit": true, "action": "PUT /v1/things/{tenant}/{thing}", "object": "shop/a", "settings": "size=1 token=REDACTED",
	})
}

func TestAuditResults(t *testing.T) {
	const orders = "/v1/streams/shop/default/orders"
	for _, c := range []struct {
		name, method, target, body string
		err                        error
		want                       map[string]any
	}{
		{"settings", http.MethodPatch, orders, `{"shards":4,"retention":{}}`, nil, map[string]any{
			"action": "stream.update", "object": "shop/default/orders", "settings": "retention={} shards=4", "result": "ok",
		}},
		{"switch", http.MethodDelete, "/v1/cluster/brokers/b1?force=true&other=1", "", nil, map[string]any{"object": "b1", "settings": "force=true"}},
		{"failure", http.MethodDelete, orders, "", catalog.ErrNotFound, map[string]any{"audit": true, "result": "failed", "code": "not_found"}},
		{"invalid change", http.MethodPatch, orders, `{"x":1}`, nil, map[string]any{"audit": true, "result": "failed", "code": "invalid_request"}},
		{"timeout", http.MethodDelete, orders, "", context.DeadlineExceeded, map[string]any{"audit": true, "result": "unknown"}},
		{
			"pending", http.MethodDelete, orders, "", &Error{Code: CodeRefused, Detail: &Detail{Reason: ReasonPending}},
			map[string]any{"audit": true, "result": "pending"},
		},
		{"invalid before the permission check", http.MethodPost, "/v1/streams", "{", nil, map[string]any{"audit": nil, "result": "rejected"}},
		{
			"connection string", http.MethodPost, "/v1/streams",
			`{"spec":{"tenant":"shop","stream":"s","database":{"dsn_file":"postgres://u:pw@db"}}}`, invalidRequest("no file postgres://u:pw@db"),
			map[string]any{"error": nil, "settings": `spec.database.dsn_file=REDACTED spec.namespace="" spec.stream=s spec.tenant=shop`},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newAuditedServer(t)
			s.streams.err = c.err
			wantLine(t, s.send(t, s.api.Handler(), c.method, c.target, s.administrator(), c.body), c.want)
		})
	}
}
