package kubeauth

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"felix.dev/felix/broker/auth"
)

// apiServer serves TokenReviews and SubjectAccessReviews over TLS to clients that present its token.
type apiServer struct {
	*httptest.Server

	token atomic.Value // the token that the broker must present
	down  atomic.Bool
	hang  atomic.Bool
}

func startAPI(t *testing.T) *apiServer {
	t.Helper()
	s := &apiServer{}
	s.token.Store("broker-1")
	mux := http.NewServeMux()
	mux.HandleFunc("POST /apis/authentication.k8s.io/v1/tokenreviews", func(w http.ResponseWriter, r *http.Request) {
		var in authenticationv1.TokenReview
		serve(t, w, r, &in, func() {
			in.Status.Authenticated = strings.HasSuffix(in.Spec.Token, "c2lnbmF0dXJl") // "signature"
			in.Status.Audiences, in.Status.User.Username = in.Spec.Audiences, app
		})
	})
	mux.HandleFunc("POST /apis/authorization.k8s.io/v1/subjectaccessreviews", func(w http.ResponseWriter, r *http.Request) {
		var in authorizationv1.SubjectAccessReview
		serve(t, w, r, &in, func() {
			a := in.Spec.ResourceAttributes
			in.Status.Allowed = in.Spec.User == app && a.Group == "felix.dev" && a.Resource == "felixstreams" && a.Verb == "publish" &&
				a.Namespace == "shop" && a.Name == "orders"
		})
	})
	s.Server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor != 1 {
			t.Errorf("a connection by %s would be used for long after its API server is gone", r.Proto)
		}
		switch {
		case s.hang.Load():
			_, _ = io.Copy(io.Discard, r.Body) // the server detects a closed connection only after reading the body
			<-r.Context().Done()
		case s.down.Load():
			http.Error(w, "etcd has no leader", http.StatusServiceUnavailable)
		case r.Header.Get("Authorization") != fmt.Sprint("Bearer ", s.token.Load()):
			http.Error(w, "who?", http.StatusUnauthorized)
		default:
			mux.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(s.Close)
	return s
}

func serve(t *testing.T, w http.ResponseWriter, r *http.Request, in any, answer func()) {
	if err := json.NewDecoder(r.Body).Decode(in); err != nil {
		t.Error(err)
	}
	answer()
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusCreated)
	if err := json.NewEncoder(w).Encode(in); err != nil {
		t.Error(err)
	}
}

// connect returns an Authenticator for the API server, with the broker's own token in a file.
func (s *apiServer) connect(t *testing.T, timeout time.Duration) (a *Authenticator, tokenFile string) {
	t.Helper()
	dir := t.TempDir()
	ca, tokenFile := filepath.Join(dir, "ca.crt"), filepath.Join(dir, "token")
	block := &pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}
	for name, data := range map[string][]byte{ca: pem.EncodeToMemory(block), tokenFile: []byte("broker-1")} {
		if err := os.WriteFile(name, data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	api, err := Connect(Server{URL: s.URL, CAFile: ca, TokenFile: tokenFile, UserAgent: "felix/test"})
	if err != nil {
		t.Fatal(err)
	}
	if a, err = New(Config{Reviews: api, Audience: audience, Timeout: timeout}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.Close(); api.Close() })
	return a, tokenFile
}

func freshToken(t *testing.T, id string) string {
	return jwtOf(t, map[string]any{"aud": []string{audience}, "jti": id, "exp": time.Now().Add(time.Hour).Unix()})
}

// Requests and responses use the API server's REST format.
func TestReviewsByREST(t *testing.T) {
	s := startAPI(t)
	a, _ := s.connect(t, 20*time.Second)
	ctx := t.Context()
	p, err := a.Verify(ctx, "shop", freshToken(t, "1"))
	if err != nil || p.Subject != app {
		t.Fatalf("got %+v, %v", p, err)
	}
	if _, err := a.Verify(ctx, "shop", freshToken(t, "1")+"x"); reasonOf(err) != auth.ReasonReview {
		t.Errorf("got %v", err)
	}
	for action, want := range map[auth.Action]bool{auth.StreamPublish: true, auth.StreamSubscribe: false} {
		if d, err := p.Decide(ctx, action, orders); err != nil || d.Allowed != want {
			t.Errorf("%s: got %+v, %v", action, d, err)
		}
	}
	// A 5xx, a 401 or a failed connection leaves the result undecided, and a retry may succeed.
	s.down.Store(true)
	if _, err := a.Verify(ctx, "shop", freshToken(t, "2")); auth.AsUndecided(err) == nil || !apierrors.IsServiceUnavailable(err) {
		t.Errorf("got %v", err)
	}
	s.down.Store(false)
	s.token.Store("broker-2")
	if _, err := a.Verify(ctx, "shop", freshToken(t, "2")); auth.AsUndecided(err) == nil || !apierrors.IsUnauthorized(err) {
		t.Errorf("got %v", err)
	}
	s.token.Store("broker-1")
	if _, err := a.Verify(ctx, "shop", freshToken(t, "2")); err != nil {
		t.Error(err)
	}
	s.CloseClientConnections()
	known := freshToken(t, "3")
	if _, err := a.Verify(ctx, "shop", known); err != nil {
		t.Errorf("after its connections were lost: %v", err)
	}
	s.Close()
	if _, err := a.Verify(ctx, "shop", freshToken(t, "4")); auth.AsUndecided(err) == nil {
		t.Errorf("got %v", err)
	}
	if _, err := a.Verify(ctx, "shop", known); err != nil {
		t.Errorf("of a token that is known: %v", err)
	}
}

// A request to an unresponsive API server times out and does not block the next request.
func TestAPIServerHangs(t *testing.T) {
	s := startAPI(t)
	a, _ := s.connect(t, 3*time.Second) // also applies to the successful requests
	if _, err := a.Verify(t.Context(), "shop", freshToken(t, "0")); err != nil {
		t.Fatal(err)
	}
	s.hang.Store(true)
	if _, err := a.Verify(t.Context(), "shop", freshToken(t, "1")); auth.AsUndecided(err) == nil {
		t.Errorf("got %v", err)
	}
	s.hang.Store(false)
	a.tokens.mu.Lock()
	a.tokens.unresponsiveUntil = time.Time{} // otherwise a new TLS connection must be ready within unresponsiveWait
	a.tokens.mu.Unlock()
	if _, err := a.Verify(t.Context(), "shop", freshToken(t, "1")); err != nil {
		t.Error(err)
	}
}

func TestConnectErrors(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	if _, err := Connect(Server{}); err == nil || !strings.Contains(err.Error(), "api_server") {
		t.Errorf("outside of a cluster: %v", err)
	}
	if _, err := Connect(Server{URL: "https://127.0.0.1:1", CAFile: "/nowhere"}); err == nil {
		t.Error("a CA file that is not there was accepted")
	}
	if _, err := Connect(Server{URL: "::"}); err == nil {
		t.Error("no URL was accepted")
	}
}
