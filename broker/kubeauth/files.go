package kubeauth

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/http"
	"os"

	"k8s.io/client-go/rest"

	"felix.dev/felix/internal/base/reload"
	"felix.dev/felix/internal/text/usertext"
)

// decodeFiles makes cfg work with a CA or token file that has a byte order mark or is in UTF-16. Files in plain UTF-8
// are left for client-go to read.
func decodeFiles(cfg *rest.Config, log *slog.Logger) error {
	ca, err := decodeIfNeeded(cfg.CAFile)
	if err != nil {
		return err
	}
	if ca != nil {
		cfg.CAFile, cfg.CAData = "", ca
	}
	token, err := decodeIfNeeded(cfg.BearerTokenFile)
	if token == nil {
		return err
	}
	path := cfg.BearerTokenFile
	file, err := reload.Open(reload.Config[string]{Paths: []string{path}, Parse: func(text [][]byte) (string, error) {
		if token := bytes.TrimSpace(text[0]); len(token) > 0 {
			return string(token), nil
		}
		return "", fmt.Errorf("token file %s is empty", path)
	}, OnChange: func(_ string, err error) {
		if err != nil && log != nil {
			log.Error("Kubernetes token not reloaded, using the last valid token", slog.String("file", path), slog.Any("error", err))
		}
	}})
	if err != nil {
		return err
	}
	cfg.BearerTokenFile = ""
	cfg.Wrap(func(next http.RoundTripper) http.RoundTripper { return tokenFileTransport{file, next} })
	return nil
}

// decodeIfNeeded returns a file's decoded content, or nil if path is empty or decoding changes nothing.
func decodeIfNeeded(path string) ([]byte, error) {
	if path == "" {
		return nil, nil
	}
	raw, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	text, err := usertext.Decode(raw)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if bytes.Equal(raw, text) {
		return nil, nil
	}
	return text, nil
}

// tokenFileTransport authenticates each request with the last valid content of a token file, as client-go does.
type tokenFileTransport struct {
	token *reload.Value[string]
	next  http.RoundTripper
}

// RoundTrip implements http.RoundTripper.
func (t tokenFileTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+t.token.Get())
	return t.next.RoundTrip(r)
}

// WrappedRoundTripper lets client-go close idle connections.
func (t tokenFileTransport) WrappedRoundTripper() http.RoundTripper { return t.next }
