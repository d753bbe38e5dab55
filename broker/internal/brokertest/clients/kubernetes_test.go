package clients

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

const kubeAudience = "felix.dev/prod/broker"

// kubeAPI is the API server of a Kubernetes cluster, as far as a broker knows it.
type kubeAPI struct {
	*httptest.Server

	mu      sync.Mutex
	down    bool
	failed  map[string]bool // users with an access review while the server was down
	revoked map[string]bool // tokens
	allowed map[string]bool // "user verb resource namespace/name"
}

func startKubeAPI(t *testing.T) *kubeAPI {
	t.Helper()
	c := &kubeAPI{failed: map[string]bool{}, revoked: map[string]bool{}, allowed: map[string]bool{}}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /apis/authentication.k8s.io/v1/tokenreviews", func(w http.ResponseWriter, r *http.Request) {
		var in authenticationv1.TokenReview
		c.serve(w, r, &in, func() {
			body, _ := base64.RawURLEncoding.DecodeString(strings.Split(in.Spec.Token, ".")[1])
			var claims struct{ Sub string }
			_ = json.Unmarshal(body, &claims) // an invalid token has no subject
			in.Status.Authenticated = claims.Sub != "" && !c.revoked[in.Spec.Token]
			in.Status.Audiences, in.Status.User.Username = in.Spec.Audiences, "system:serviceaccount:"+claims.Sub
		})
	})
	mux.HandleFunc("POST /apis/authorization.k8s.io/v1/subjectaccessreviews", func(w http.ResponseWriter, r *http.Request) {
		var in authorizationv1.SubjectAccessReview
		c.serve(w, r, &in, func() {
			a := in.Spec.ResourceAttributes
			user := strings.TrimPrefix(in.Spec.User, "system:serviceaccount:")
			if user == "" {
				user = strings.Join(in.Spec.Groups, ",")
			}
			in.Status.Allowed = c.allowed[strings.Join([]string{user, a.Verb, a.Resource, a.Namespace + "/" + a.Name}, " ")]
		})
	})
	c.Server = httptest.NewServer(mux)
	t.Cleanup(c.Close)
	return c
}

func (c *kubeAPI) serve(w http.ResponseWriter, r *http.Request, in any, answer func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := json.NewDecoder(r.Body).Decode(in); err != nil || c.down {
		if review, ok := in.(*authorizationv1.SubjectAccessReview); ok && err == nil {
			c.failed[review.Spec.User] = true
		}
		http.Error(w, "away", http.StatusServiceUnavailable)
		return
	}
	answer()
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(in) // the client may have disconnected
}

func (c *kubeAPI) set(do func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	do()
}

// allow grants or, if ok is false, revokes permissions of the form "user verb resource namespace/name".
func (c *kubeAPI) allow(ok bool, what ...string) {
	c.set(func() {
		for _, w := range what {
			c.allowed[w] = ok
		}
	})
}

// kubeToken returns a token for a ServiceAccount, given as NAMESPACE:NAME.
func kubeToken(account string) string {
	namespace, _, _ := strings.Cut(account, ":")
	body, _ := json.Marshal(map[string]any{
		"kubernetes.io": map[string]string{"namespace": namespace},

		"iss": "https://kubernetes.default.svc", "sub": account, "aud": []string{kubeAudience}, "exp": time.Now().Add(time.Hour).Unix(),
	})
	e := base64.RawURLEncoding.EncodeToString
	return e([]byte(`{"alg":"RS256"}`)) + "." + e(body) + "." + e([]byte("signature"))
}

// withAuth configures a broker to use this API server and to cache its decisions for ttl.
func (c *kubeAPI) withAuth(ttl time.Duration) func(*broker.Config) {
	return func(cfg *broker.Config) {
		cfg.Auth.Kubernetes = &broker.Kubernetes{
			Audience: kubeAudience, APIServer: c.URL, AllowTTL: admin.Duration(ttl), DenyTTL: admin.Duration(time.Millisecond),
		}
	}
}

// A pod's token has the permissions that its namespace's Roles grant on the stream's FelixStream. ServiceAccount tokens
// and signed tokens work side by side.
func TestKubernetesIdentity(t *testing.T) {
	c := startKubeAPI(t)
	n := startNode(t, c.withAuth(time.Minute))
	c.allow(true, "felix:operator manage felixbrokers prod/broker", "felix:operator manage felixstreams dev/owned")
	operator := n.http()
	operator.Token = kubeToken("felix:operator") // setting a stream's owner requires permission to manage the cluster
	spec := admin.StreamSpec{Name: brokertest.Named("owned"), Owner: admin.Owner{Namespace: "team", Name: "orders", UID: "1"}}
	if _, _, err := operator.CreateStream(n.ctx(), spec, ""); err != nil {
		t.Fatal(err)
	}
	c.allow(true, "dev:app publish felixstreams team/orders", "dev:app subscribe felixstreams team/orders")

	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte(kubeToken("dev:app")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	pod, err := client.Dial(n.ctx(), client.Config{
		Addrs: []string{n.broker.Addr().String()}, Tenant: simcluster.Tenant, TokenFile: file, CAFile: n.broker.CAFile(),
		DialTimeout: testkit.Timeout, IdleTimeout: 30 * time.Second,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = pod.Close() }()
	n.publish(pod, "owned", 1)
	n.publish(n.dial(), "owned", 1) // with a signed token
	sub := n.subscribe(pod, "owned", client.Earliest())
	for range 2 {
		if _, err := sub.Next(n.ctx()); err != nil {
			t.Fatal(err)
		}
	}
	// "demo" has no owner, so it maps to the object of the same name in the tenant's namespace.
	_, err = pod.Publish(n.ctx(), brokertest.StreamOf("demo"), client.Message{Payload: []byte("x")})
	if refused, ok := errors.AsType[*client.Error](err); !ok || refused.Code != wire.CodeForbidden {
		t.Errorf("got %v, want forbidden", err)
	}
	if l := n.log.with("permission denied by Kubernetes", "user=system:serviceaccount:dev:app", "namespace=dev", "name=demo"); len(l) != 1 {
		t.Errorf("the log says %q", n.log.with("permission"))
	}
}

// The admin API accepts the same tokens. Changes need the verb manage, and reads the verb subscribe.
func TestKubernetesAdmin(t *testing.T) {
	c := startKubeAPI(t)
	n := startNode(t, c.withAuth(time.Minute))
	n.create("mine")
	n.create("theirs")
	c.allow(true, "dev:boss manage felixstreams dev/mine", "dev:boss manage felixstreams dev/new", "dev:reader subscribe felixstreams dev/mine",
		"dev:all manage felixstreams dev/")
	as := func(account string) *admin.Client {
		h := n.http()
		h.Token = kubeToken(account)
		return h
	}
	for account, want := range map[string]int{"dev:boss": 1, "dev:reader": 1, "dev:nobody": 0, "dev:all": 3} {
		got, err := as(account).Streams(n.ctx(), "", "")
		if err != nil || len(got) != want {
			t.Errorf("%s sees %d streams, %v, want %d", account, len(got), err, want)
		}
	}
	forbidden := &admin.Error{Code: admin.CodeForbidden}
	if _, _, err := as("dev:boss").CreateStream(n.ctx(), admin.StreamSpec{Name: brokertest.Named("new")}, ""); err != nil {
		t.Error(err)
	}
	if _, _, err := as("dev:reader").CreateStream(n.ctx(), admin.StreamSpec{Name: brokertest.Named("new")}, ""); !errors.Is(err, forbidden) {
		t.Errorf("got %v", err)
	}
	if err := as("dev:reader").DeleteStream(n.ctx(), brokertest.Named("mine")); !errors.Is(err, forbidden) {
		t.Errorf("got %v", err)
	}
	if _, err := as("dev:reader").Subscriptions(n.ctx(), admin.SubscriptionQuery{Stream: brokertest.Named("mine")}); !errors.Is(err, forbidden) {
		t.Errorf("got %v", err)
	}
	n.subscribe(n.dial(), "mine", client.Latest())
	n.subscribe(n.dial(), "theirs", client.Latest())
	if got, err := as("dev:boss").Subscriptions(n.ctx(), admin.SubscriptionQuery{}); err != nil || got.Total != 1 {
		t.Errorf("got %+v, %v", got, err)
	}
	c.set(func() { c.down = true })
	_, err := as("dev:other").Streams(n.ctx(), "", "")
	e, ok := errors.AsType[*admin.Error](err)
	if !ok || e.Status != http.StatusServiceUnavailable || e.Retry != admin.RetryAfter {
		t.Errorf("got %v, want an answer that says to come again", err)
	}
}

// kubernetes meets all that an API server can say, also while clients are at work.
func kubernetes(t *testing.T, w *metricsTracker) {
	c := startKubeAPI(t)
	n := w.start(t, c.withAuth(time.Millisecond))
	app := kubeToken("dev:app")
	c.allow(true, "dev:app publish felixstreams dev/demo", "dev:app subscribe felixstreams dev/demo")
	k := n.peer().session(app)
	if got := k.try("demo"); got != "ok" {
		t.Fatalf("answered %s", got)
	}
	pod, err := client.Dial(n.ctx(), client.Config{
		Addrs: []string{n.broker.Addr().String()}, Tenant: simcluster.Tenant, Token: app, CAFile: n.broker.CAFile(),
		DialTimeout: testkit.Timeout, IdleTimeout: 30 * time.Second,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = pod.Close() }()
	sub, err := pod.Subscribe(n.ctx(), brokertest.StreamOf("demo"), client.SubscribeConfig{})
	if err != nil {
		t.Fatal(err)
	}
	// The client also requests the topology in the background, on a separate stream.
	testkit.Eventually(t, "nobody is about to come", func() bool { return n.since(`felix_auth_total{result="ok"}`) == 3 })

	// While the API server is down, existing sessions continue and new ones get a retryable error.
	c.set(func() { c.down = true })
	if _, m := n.peer().auth(simcluster.Tenant, kubeToken("dev:new")); !strings.Contains(refusalOf(m), "internal retry_after") {
		t.Errorf("got %+v", m)
	}
	failed := `felix_kubernetes_access_reviews_total{result="failed"}`
	testkit.Eventually(t, "a review of who is at work to fail", func() bool { return n.since(failed) > 0 })
	if got := k.try("demo"); got != "ok" {
		t.Errorf("while the API server is away: answered %s", got)
	}

	// The API server returns, with a role binding removed.
	c.allow(false, "dev:app publish felixstreams dev/demo", "dev:app subscribe felixstreams dev/demo")
	c.set(func() { c.down = false })
	lost := n.readToEnd(sub)
	refused, ok := errors.AsType[*client.Error](lost)
	if !ok || refused.Code != wire.CodeForbidden {
		t.Errorf("the subscription ended with %v, want the reason", lost)
	}
	testkit.Eventually(t, "the publisher to be refused", func() bool { return k.try("demo") == "forbidden" })
	gone := kubeToken("dev:gone")
	c.set(func() { c.revoked[gone] = true })
	if _, m := n.peer().auth(simcluster.Tenant, gone); !strings.Contains(refusalOf(m), "unauthenticated fatal") {
		t.Errorf("got %+v", m)
	}
	n.want(series{
		"felix_permissions_withdrawn_total": 2, `felix_subscriptions_ended_total{reason="forbidden"}`: 1,
		`felix_auth_total{result="review"}`: 1, `felix_auth_total{result="undecided"}`: 1,
	})
}

func refusalOf(m wire.Message) string {
	e, ok := m.(*wire.ErrorMsg)
	if !ok {
		return ""
	}
	return e.Code + " " + e.Retry
}

// A token that the API server no longer authenticates loses its access, although its RoleBinding remains.
func TestDeletedServiceAccountLosesOpenSessions(t *testing.T) {
	testkit.Long(t)
	for name, keepExpired := range map[string]bool{"default": false, "keep_expired_sessions": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startKubeAPI(t)
			n := startNode(t, c.withAuth(time.Millisecond), func(cfg *broker.Config) { cfg.Auth.KeepExpiredSessions = keepExpired })
			token := kubeToken("dev:app")
			c.allow(true, "dev:app publish felixstreams dev/demo", "dev:app subscribe felixstreams dev/demo")
			publisher := n.peer().session(token)
			if got := publisher.try("demo"); got != "ok" {
				t.Fatalf("publish: got %s, want ok", got)
			}
			pod, err := client.Dial(n.ctx(), client.Config{
				Addrs: []string{n.broker.Addr().String()}, Tenant: simcluster.Tenant, Token: token, CAFile: n.broker.CAFile(),
				DialTimeout: testkit.Timeout, IdleTimeout: 30 * time.Second,
			})
			testkit.Must(t, err)
			defer func() { _ = pod.Close() }()
			sub, err := pod.Subscribe(n.ctx(), brokertest.StreamOf("demo"), client.SubscribeConfig{})
			testkit.Must(t, err)

			c.set(func() { c.revoked[token] = true })
			err = n.readToEnd(sub)
			if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != wire.CodeRevoked && e.Code != wire.CodeUnauthenticated {
				t.Errorf("the subscription ended with %v, want revoked or unauthenticated", err)
			}
			testkit.Eventually(t, "the publisher to be rejected", func() bool {
				publisher.send("demo", 100)
				ack, m := publisher.next()
				return ack != nil && ack.Code.String() == "forbidden" || strings.HasPrefix(refusalOf(m), "revoked")
			})
		})
	}
}
