package felix

import (
	"path/filepath"
	"testing"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker"
	"felix.dev/felix/internal/testkit"
)

func TestRelayUsesItsPodZone(t *testing.T) {
	for _, c := range []struct{ configured, pod, want string }{{"", "a", "a"}, {"b", "a", "b"}, {"", "", ""}} {
		cfg := broker.Config{Relay: &broker.Relay{}}
		cfg.Relay.Upstream.Zone = c.configured
		setPodZone(t.Context(), &cfg, filepath.Join(t.TempDir(), "felix.yaml"), func(name string) string {
			return map[string]string{"FELIX_POD_ZONE": c.pod}[name]
		})
		if got := cfg.Relay.Upstream.Zone; got != c.want {
			t.Errorf("zone with setting %q and label %q: got %q, want %q", c.configured, c.pod, got, c.want)
		}
	}
}

func TestFollowerFetchingFlag(t *testing.T) {
	var o kafkaOptions
	cmd, cfg := &cobra.Command{}, broker.Config{Kafka: &broker.Kafka{}}
	o.register(cmd)
	testkit.Must(t, cmd.ParseFlags([]string{"--kafka-follower-fetching"}))
	if err := o.apply(&cfg); err != nil || !cfg.Kafka.FollowerFetching {
		t.Errorf("apply the flag: got %t, %v; want true", cfg.Kafka.FollowerFetching, err)
	}
}
