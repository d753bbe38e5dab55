package broker

import (
	"os"
	"path/filepath"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestCertificateIsSelectedByServerName(t *testing.T) {
	t.Parallel()
	c, ca := newTestCluster(t), testkit.NewCA(t, "public")
	file := filepath.Join(c.dir, "public.pem")
	cert, key := testkit.EncodePEM(t, ca.Server("*.example.com"))
	testkit.Must(t, os.WriteFile(file, append(cert, key...), 0o600))
	b := c.lone("a", func(cfg *Config) { cfg.TLS.PublicCertFile, cfg.TLS.PublicKeyFile = file, file }).start()
	b.create(admin.StreamSpec{Name: named("s")})
	// Each client trusts only one of the two certificates.
	external := b.client(func(cfg *client.Config) { cfg.RootCAs, cfg.ServerName = ca.Pool(), "a.example.com" })
	for _, through := range []*client.Client{external, b.client()} {
		_, err := through.Publish(t.Context(), streamOf("s"), client.Message{Payload: []byte("x")})
		testkit.Must(t, err)
	}
}
