package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
)

func TestProxyResponseIsNotAnEmptyList(t *testing.T) {
	for _, c := range []struct {
		status        int
		body, auditID string
		empty         bool
	}{
		{200, `{"apiVersion":"v1","items":[],"kind":"NodeList"}`, "", true},
		{404, `{"apiVersion":"v1","kind":"Status","status":"Failure","reason":"NotFound"}`, "", true},
		{404, "404 page not found", "1", true},
		{404, "404 page not found", "", false},
		{404, `{}`, "", false},
		{200, `{}`, "", false},
		{200, `{"apiVersion":"v1","kind":"Status","status":"Success"}`, "", false},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			w.Header().Set("Audit-Id", c.auditID)
			w.WriteHeader(c.status)
			_, _ = io.WriteString(w, c.body)
		}))
		t.Cleanup(server.Close)
		_, err := corev1client.NewForConfigOrDie(withCheckedResponses(&rest.Config{Host: server.URL})).Nodes().List(t.Context(), metav1.ListOptions{})
		if empty := err == nil || apierrors.IsNotFound(err); empty != c.empty {
			t.Errorf("list with the response %d %s: got %v, want empty or missing: %t", c.status, c.body, err, c.empty)
		}
	}
}
