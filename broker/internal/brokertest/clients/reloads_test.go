package clients

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// No client connects while a file is missing, so only the broker's own check can notice.
func TestFailedReloadHasMetric(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n := brokertest.AddMember(brokertest.NewCluster(t), "a", func(cfg *broker.Config) {
			cfg.TLS.ClientAuth, cfg.TLS.ClientCAFile = "Optional", t.TempDir()+"/clients.crt"
			testkit.Must(t, os.WriteFile(cfg.TLS.ClientCAFile, testkit.ReadFile(t, cfg.TLS.CertFile), 0o600))
		}).Start()
		for setting, file := range map[string]string{
			"auth.keys":          n.Config.Auth.Keys[simcluster.Tenant],
			"tls.cert_file":      n.Config.TLS.CertFile,
			"tls.client_ca_file": n.Config.TLS.ClientCAFile,
			"cluster.ca_file":    n.Config.Cluster.CAFile,
		} {
			const metric = "felix_background_failing{file_reload}"
			testkit.Must(t, os.Rename(file, file+".moved"))
			time.Sleep(90 * time.Second)
			if got := brokertest.Metric(t, n, metric); got == 0 {
				t.Errorf("%s without the file of %s: got 0, want more", metric, setting)
			}
			st, err := n.Admin().ClusterStatus(t.Context())
			testkit.Must(t, err)
			failing := st.Brokers[0].Facts.Failing
			if !slices.ContainsFunc(failing, func(f admin.FailingTask) bool { return strings.HasPrefix(f.Subject, setting) }) {
				t.Errorf("cluster status without the file of %s: got failing tasks %+v, want one for that setting", setting, failing)
			}
			testkit.Must(t, os.Rename(file+".moved", file))
			time.Sleep(20 * time.Second)
			if got := brokertest.Metric(t, n, metric); got != 0 {
				t.Errorf("%s after the file of %s has returned: got %v, want 0", metric, setting, got)
			}
		}
	})
}
