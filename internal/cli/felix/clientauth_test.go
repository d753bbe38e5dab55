package felix

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/internal/testkit"
)

func TestRejectedClientCertificateNamesTheFlags(t *testing.T) {
	dir := t.TempDir()
	write := func(name string, data []byte) string {
		testkit.Must(t, os.WriteFile(filepath.Join(dir, name), data, 0o600))
		return filepath.Join(dir, name)
	}
	h := newTestBroker(t, func(cfg *broker.Config) { cfg.TLS.ClientCAFile = write("ca.crt", testkit.NewCA(t, "clients").PEM()) })
	cert, key := testkit.EncodePEM(t, testkit.NewCA(t, "other").Client())
	for _, flags := range [][]string{nil, {"--cert-file", write("tls.crt", cert), "--key-file", write("tls.key", key)}} {
		for _, transport := range []string{"quic", "tcp"} {
			args := append([]string{"pub", "demo", "a", "--transport", transport}, flags...)
			pub := h.start(t.Context(), nil, nil, args...)
			pub.wait(t, 1)
			if got, want := pub.err.String(), "check --cert-file and --key-file"; !strings.Contains(got, want) {
				t.Errorf("felix %v: got %q, want the remedy %q", args, got, want)
			}
		}
	}
}
