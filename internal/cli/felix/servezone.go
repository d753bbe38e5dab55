package felix

import (
	"context"
	"log/slog"
	"path/filepath"

	"felix.dev/felix/broker"
	"felix.dev/felix/internal/cli/felix/nodezone"
)

// envPodZone has the pod's zone label. The operator cannot pass it to relays as a setting, which older images would reject.
const envPodZone = "FELIX_POD_ZONE"

// setPodZone gives a broker or relay without a zone the zone of its Kubernetes node.
func setPodZone(ctx context.Context, cfg *broker.Config, configFile string, getenv func(string) string) {
	var err error
	switch dir := filepath.Dir(configFile); {
	case configFile == "":
	case cfg.Cluster != nil && cfg.Cluster.Zone == "":
		cfg.Cluster.Zone, err = nodezone.Lookup(ctx, dir, nodezone.TokenFile, nodezone.BrokerWait, cfg.Log)
	case cfg.Relay != nil && cfg.Relay.Upstream.Zone == "":
		u := &cfg.Relay.Upstream
		if u.Zone = getenv(envPodZone); u.Zone == "" {
			u.Zone, err = nodezone.Lookup(ctx, dir, nodezone.TokenFile, nodezone.RelayWait, cfg.Log)
		}
	}
	if err != nil {
		cfg.Log.Warn("starting without a zone", slog.Any("error", err))
	}
}
