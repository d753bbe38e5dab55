package backend

import (
	"fmt"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/base/background"
)

// StoredShardConfig is like ShardConfig, for a shard whose records and producers this broker stores.
func (env *Env) StoredShardConfig(spec *catalog.StreamSpec, shard int) stream.Config {
	cfg := env.ShardConfig(spec, shard)
	cfg.ProducerMemory = env.StateMemory.Producers()
	cfg.ProducerExpiry = func() bool { return env.Capabilities.Enabled(capability.ProducerExpiry) }
	subject := fmt.Sprintf("%s shard %d", cfg.Name, shard)
	cfg.RetentionChecked = func(err error) { env.Background.Report(background.Retention, subject, err) }
	return cfg
}
