package broker

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"felix.dev/felix/broker/admin"
)

func TestAdminPortHonorsRequiredClientCertificates(t *testing.T) {
	b := new(Broker)
	b.cfg.TLS.ClientCAFile = "ca.crt"
	err := b.serveAdminRecords(httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil), false)
	if !errors.Is(err, &admin.Error{Code: admin.CodeForbidden}) {
		t.Errorf("got %v, want forbidden", err)
	}
}
