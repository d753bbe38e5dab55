package kubeauth

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/internal/testkit"
)

const webhookDown = `Post "https://webhook": dial tcp: connection refused`

func TestInconclusiveReviews(t *testing.T) {
	const noRole = `role.rbac.authorization.k8s.io "app" not found`
	for name, c := range map[string]struct {
		tokenError, evaluationError string
		denied                      bool
		want                        string
	}{
		"failed authorizer":    {evaluationError: webhookDown, want: "allowed"},
		"and a missing Role":   {evaluationError: "[" + noRole + ", " + webhookDown + "]", want: "allowed"},
		"missing Roles":        {evaluationError: "[" + noRole + ", cluster" + noRole + "]", want: "denied"},
		"explicit denial":      {evaluationError: webhookDown, denied: true, want: "denied"},
		"failed authenticator": {tokenError: "[invalid bearer token, " + webhookDown + "]", want: "allowed"},
		"deleted pod":          {tokenError: "[invalid bearer token, service account token has been invalidated]", want: "denied"},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				w := newOutageEnv(t, func(f *fakeReviews) {
					f.allowed[app+" publish shop/orders"] = c.evaluationError == ""
					f.denial = authorizationv1.SubjectAccessReviewStatus{Denied: c.denied, EvaluationError: c.evaluationError}
					f.change = func(s *authenticationv1.TokenReviewStatus) {
						s.Authenticated, s.Error = c.tokenError == "", c.tokenError
					}
				})
				for range 2 { // a later failure is tolerated for as long as the first
					w.want(auth.StreamPublish, "allowed")
					w.begin()
					time.Sleep(DefaultAllowFor + 12*time.Second)
					w.want(auth.StreamPublish, c.want)
					time.Sleep(inconclusiveFor)
					if c.tokenError != "" && c.want == "allowed" {
						w.want(auth.StreamPublish, "undecided")
					} else {
						w.want(auth.StreamPublish, "denied")
					}
					w.api.set(func() { w.api.change, w.api.allowed[app+" publish shop/orders"] = nil, true })
					time.Sleep(DefaultDenyFor)
				}
			})
		})
	}
}

func TestInconclusiveReviewGrantsNothingAndHidesNoOtherVerb(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		w := newOutageEnv(t, func(f *fakeReviews) { f.denial.EvaluationError = webhookDown })
		w.begin()
		w.want(auth.StreamManage, "undecided")
		w.want(auth.StreamRead, "allowed")
	})
}

func TestInconclusiveReviewsAreTimedPerPermission(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		w := newOutageEnv(t, func(f *fakeReviews) { f.denial.EvaluationError = webhookDown })
		w.begin()
		w.want(auth.StreamManage, "undecided")
		time.Sleep(5 * inconclusiveFor)
		w.want(auth.StreamPublish, "allowed")
		retryDenied := func(d time.Duration) {
			for range d / time.Second {
				w.want(auth.StreamManage, "denied")
				time.Sleep(time.Second)
			}
		}
		retryDenied(2 * inconclusiveFor)
		w.api.set(func() { w.api.allowed[app+" publish shop/orders"] = false })
		retryDenied(inconclusiveFor - time.Second)
		w.want(auth.StreamPublish, "allowed")
	})
}

func TestResponseWithoutResultIsAFailure(t *testing.T) {
	for _, body := range []string{`{}`, `{"status":{}}`, `{"error":"upstream"}`, `{"apiVersion":"v1","kind":"Status","status":"Success"}`} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			_, _ = io.WriteString(w, body)
		}))
		t.Cleanup(server.Close)
		api, err := Connect(Server{URL: server.URL})
		testkit.Must(t, err)
		t.Cleanup(api.Close)
		_, tokenErr := api.Token(t.Context(), authenticationv1.TokenReviewSpec{})
		_, accessErr := api.Access(t.Context(), authorizationv1.SubjectAccessReviewSpec{})
		if tokenErr == nil || accessErr == nil {
			t.Errorf("reviews that return %s: got %v and %v, want two errors", body, tokenErr, accessErr)
		}
	}
}
