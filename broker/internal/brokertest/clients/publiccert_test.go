package clients

import (
	"os"
	"path/filepath"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestCertificateIsSelectedByServerName(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, ca := brokertest.NewCluster(t), testkit.NewCA(t, "public")
		file := filepath.Join(t.TempDir(), "public.pem")
		cert, key := testkit.EncodePEM(t, ca.Server("*.example.com"))
		testkit.Must(t, os.WriteFile(file, append(cert, key...), 0o600))
		b := c.AddStandalone("a", func(cfg *broker.Config) { cfg.TLS.PublicCertFile, cfg.TLS.PublicKeyFile = file, file }).Start()
		brokertest.CreateStream(t, b, admin.StreamSpec{Name: brokertest.Named("s")})
		// Each client trusts only one of the two certificates.
		external := b.Client(func(cfg *client.Config) { cfg.RootCAs, cfg.ServerName = ca.Pool(), "a.example.com" })
		for _, through := range []*client.Client{external, b.Client()} {
			_, err := through.Publish(t.Context(), brokertest.StreamOf("s"), client.Message{Payload: []byte("x")})
			testkit.Must(t, err)
		}
	})
}
