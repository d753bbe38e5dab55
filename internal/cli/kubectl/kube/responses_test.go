package kube

import (
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/rest"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"felix.dev/felix/internal/testkit"
)

func connectTo(t *testing.T, config *rest.Config, respond func(*http.Request) (status int, body string)) *API {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status, body := respond(r)
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}))
	t.Cleanup(server.Close)
	config.Host = server.URL
	api, err := Connect(config, "shop", "test")
	testkit.Must(t, err)
	return api
}

func TestInvalidResponseIsNeitherEmptyNorMissing(t *testing.T) {
	for body, status := range map[string]int{
		`{}`: 200, `{"items":[`: 200, `{"apiVersion":"v1","kind":"Status","status":"Success"}`: 200, `{"error":"no route"}`: 404,
	} {
		api := connectTo(t, &rest.Config{}, func(*http.Request) (int, string) { return status, body })
		_, listErr := api.Claims(t.Context(), "felix")
		_, getErr := api.Broker(t.Context(), "felix")
		if !IsTransient(listErr) || !IsTransient(getErr) {
			t.Errorf("list and get with %d %s: got %v and %v, want transient errors", status, body, listErr, getErr)
		}
		if err := api.DeleteClaim(t.Context(), "data", ""); status == http.StatusNotFound && err == nil {
			t.Errorf("delete with %d %s: got success, want an error", status, body)
		}
	}
}

func TestOIDCAuthProvider(t *testing.T) {
	token := "e30." + base64.RawURLEncoding.EncodeToString([]byte(`{"exp":99999999999}`)) + ".c2ln" // needs no refresh
	config := &rest.Config{AuthProvider: &clientcmdapi.AuthProviderConfig{
		Name: "oidc", Config: map[string]string{"idp-issuer-url": "unused", "client-id": "kubectl", "id-token": token},
	}}
	api := connectTo(t, config, func(r *http.Request) (int, string) {
		if got := r.Header.Get("Authorization"); got != "Bearer "+token {
			t.Errorf("list pods: got the authorization %q, want the ID token", got)
		}
		return http.StatusOK, `{"apiVersion":"v1","kind":"PodList"}`
	})
	_, err := api.Pods(t.Context(), "felix")
	testkit.Must(t, err)
}

func TestTokenOutlastsFailedRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &tokenCache{token: "old", issuedAt: time.Now(), request: func() (string, error) { return "", io.ErrUnexpectedEOF }}
		time.Sleep(tokenLifetime / 2)
		if got, err := c.get(); got != "old" || err != nil {
			t.Errorf("get a valid token: got %q, %v, want the old token", got, err)
		}
		time.Sleep(tokenLifetime / 2)
		if got, err := c.get(); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("get an expired token: got %q, %v, want the renewal's error", got, err)
		}
	})
}
