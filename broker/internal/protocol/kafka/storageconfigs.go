package kafka

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/base/topicconfig"
)

const (
	configCompression       = "compression.type"
	configMinLag            = "min.compaction.lag.ms"
	configMaxLag            = "max.compaction.lag.ms"
	configTombstoneLifetime = "delete.retention.ms"
	// configCompaction overrides the broker's choice of whether a compact policy removes records.
	configCompaction = "felix.compaction"

	defaultTombstoneLifetime = 24 * time.Hour
	// forever replaces longer times, which could overflow a time.Duration.
	forever = 100 * 365 * 24 * time.Hour
)

var storageConfigNames = []string{configCompression, configMinLag, configMaxLag, configTombstoneLifetime, configCompaction}

// otherCodecs select Zstandard, the only codec with which brokers compress.
var otherCodecs = []string{"gzip", "snappy", "lz4"}

// compressionType returns the value that a client set, unless the stream's compression has since been changed natively.
func compressionType(spec *catalog.StreamSpec) string {
	set := topicconfig.Get(spec.TopicConfig, configCompression)
	if set != "" && slices.Contains(otherCodecs, set) == (spec.StorageCompression == catalog.CompressionZstd) {
		return set
	}
	return cmp.Or(string(spec.StorageCompression), "producer")
}

func cleanupPolicy(spec *catalog.StreamSpec) string {
	switch set := topicconfig.Get(spec.TopicConfig, configCleanup); {
	case spec.Retention.Compact:
		return "compact"
	case set == "compact,delete", set == "delete,compact":
		return set
	case spec.Compaction.Enabled:
		return "compact,delete"
	}
	return "delete"
}

func formatMillis(d time.Duration) string {
	if d >= forever {
		return strconv.FormatInt(math.MaxInt64, 10)
	}
	return strconv.FormatInt(d.Milliseconds(), 10)
}

// storageConfigs describes a topic's compression and compaction.
func storageConfigs(spec *catalog.StreamSpec) []config {
	millis := func(name string, d, unset time.Duration) config {
		return topicConfig(name, formatMillis(cmp.Or(d, unset)), formatMillis(unset), kmsg.ConfigTypeLong)
	}
	enabled := strconv.FormatBool(spec.Compaction.Enabled)
	return []config{
		topicConfig(configCompression, compressionType(spec), "producer", kmsg.ConfigTypeString),
		millis(configMinLag, spec.Compaction.MinLag, 0),
		millis(configMaxLag, spec.Compaction.MaxLag, forever),
		millis(configTombstoneLifetime, spec.Compaction.TombstoneLifetime, defaultTombstoneLifetime),
		// Mirroring tools skip defaults. Apache Kafka would reject this setting.
		topicConfig(configCompaction, enabled, enabled, kmsg.ConfigTypeBoolean),
	}
}

// configured returns a topic's settings with Kafka's settings applied. A nil value restores the default.
func (c *conn) configured(before *catalog.StreamSpec, settings map[string]*string, existing bool) (spec catalog.StreamSpec, err error) {
	spec, settings = *before, c.withImpliedLimits(before, settings)
	if spec.Retention, err = applyConfigs(before, settings); err != nil {
		return spec, err
	}
	supported := c.svc.Capabilities.Enabled(capability.Compaction) && spec.HasLog()
	if supported { // otherwise these settings are accepted and ignored, as in earlier releases
		if err := cmp.Or(applyCompression(&spec, settings), applyLags(&spec.Compaction, settings)); err != nil {
			return spec, err
		}
		if value, ok := settings[configCompaction]; ok {
			spec.Compaction.OptOut = strings.EqualFold(orEmpty(value), "false")
		}
	} else if err := cmp.Or(applyCompression(new(spec), settings), applyLags(new(spec.Compaction), settings)); err != nil {
		c.warnInvalidSetting(before, err)
	}
	byDefault := supported && !spec.Compaction.OptOut && c.srv.cfg.CompactsTopics != nil && c.srv.cfg.CompactsTopics(existing)
	if spec.Compaction.Enabled, err = compacts(before, settings, byDefault); err != nil {
		return spec, err
	}
	if err := c.storeConfigs(&spec, settings); err != nil {
		return spec, err
	}
	if err := spec.Validate(); err != nil {
		return spec, errorf(kerr.InvalidConfig, "%v", err)
	}
	return spec.Normalized(), nil
}

// compacts reports whether compaction is enabled after a change. Only configCompaction enables it on a topic that is
// already compact, because that topic was promised to keep its records.
func compacts(before *catalog.StreamSpec, settings map[string]*string, byDefault bool) (bool, error) {
	policy := cleanupPolicy(before)
	if value, ok := settings[configCleanup]; ok {
		policy = orEmpty(value)
	}
	allowed, enabled := strings.Contains(policy, "compact"), before.Compaction.Enabled
	switch value := settings[configCompaction]; {
	case value == nil:
		return allowed && (enabled || byDefault && cleanupPolicy(before) == "delete"), nil
	case strings.EqualFold(*value, "false"):
		return false, nil
	case !strings.EqualFold(*value, "true"):
		return false, errorf(kerr.InvalidConfig, "%s %q: must be true or false", configCompaction, *value)
	case !allowed && !enabled:
		return false, errorf(kerr.InvalidConfig, "%s requires a %s of compact or compact,delete", configCompaction, configCleanup)
	}
	return allowed, nil
}

func applyCompression(spec *catalog.StreamSpec, settings map[string]*string) error {
	value, ok := settings[configCompression]
	if !ok {
		return nil
	}
	switch orEmpty(value) {
	case "", "producer", "uncompressed":
		spec.StorageCompression = catalog.CompressionNone
	case "zstd", "gzip", "snappy", "lz4": // brokers compress only with Zstandard
		spec.StorageCompression = catalog.CompressionZstd
	default:
		return errorf(kerr.InvalidConfig, "%s %q: must be producer, uncompressed, zstd, gzip, snappy or lz4", configCompression, *value)
	}
	return nil
}

func applyLags(c *catalog.Compaction, settings map[string]*string) error {
	apply := func(name string, field *time.Duration, unset time.Duration, least int64) error {
		value, ok := settings[name]
		if value == nil {
			if ok {
				*field = 0
			}
			return nil
		}
		n, err := strconv.ParseInt(*value, 10, 64)
		if err != nil || n < least {
			return errorf(kerr.InvalidConfig, "%s %q: must be a number of at least %d", name, *value, least)
		}
		d := time.Duration(min(n, forever.Milliseconds())) * time.Millisecond
		if *field = max(d, time.Nanosecond); d == unset { // a stored zero selects the default
			*field = 0
		}
		return nil
	}
	err := cmp.Or(
		apply(configMinLag, &c.MinLag, 0, 0),
		apply(configMaxLag, &c.MaxLag, forever, 1),
		apply(configTombstoneLifetime, &c.TombstoneLifetime, defaultTombstoneLifetime, 0),
	)
	if err == nil && c.MaxLag > 0 && c.MaxLag < c.MinLag {
		return errorf(kerr.InvalidConfig, "%s must be at least %s, which is %s", configMaxLag, configMinLag, formatMillis(c.MinLag))
	}
	return err
}
