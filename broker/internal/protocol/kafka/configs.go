package kafka

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/topicconfig"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/wire"
)

var _ = handle(1, 4, (*conn).describeConfigs)

const configCleanup, configRetentionTime, configRetentionBytes = "cleanup.policy", "retention.ms", "retention.bytes"

const configDurability = "felix.durability"

// leastRetention has the lowest limits that a stream can store. Kafka accepts lower ones, so those are rounded up.
var leastRetention = map[string]int64{configRetentionTime: 1000, configRetentionBytes: 1}

func totalBytes(perShard int64, shards uint32) int64 {
	return min(perShard, math.MaxInt64/catalog.MaxShards) * int64(shards)
}

// applyConfigs returns the retention of spec with Kafka's settings applied. A nil value restores the default.
func applyConfigs(spec *catalog.StreamSpec, settings map[string]*string) (catalog.Retention, error) {
	r := spec.Retention
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		value := settings[name]
		switch {
		case name == configCleanup:
			policy := "delete"
			if value != nil {
				policy = strings.ReplaceAll(*value, " ", "")
			}
			if !slices.Contains([]string{"delete", "compact", "compact,delete", "delete,compact"}, policy) {
				return r, errorf(kerr.InvalidConfig, "%s %q: must be delete, compact or both", name, policy)
			}
			r.Compact = policy == "compact"
		case name == configRetentionTime || name == configRetentionBytes:
			limit := int64(0)
			if value != nil && *value != "-1" {
				var err error
				if limit, err = strconv.ParseInt(*value, 10, 64); err != nil || limit < 0 {
					return r, errorf(kerr.InvalidConfig, "%s %q: must be a number of at least 0, or -1 for no limit", name, *value)
				}
				limit = max(limit, leastRetention[name])
			}
			if name == configRetentionBytes {
				// Tools write back the rounded value that they read, which must not lower the limit.
				if limit == 0 || limit != r.MaxBytes/int64(spec.Shards) {
					r.MaxBytes = totalBytes(limit, spec.Shards)
				}
			} else if r.MaxAge = 0; limit <= math.MaxInt64/int64(time.Millisecond) { // a longer time means no limit
				r.MaxAge = time.Duration(limit) * time.Millisecond
			}
		case name == configRouting:
			if value != nil && *value != spec.Routing.String() {
				return r, errorf(kerr.InvalidConfig, "%s %q: the topic uses %s, which cannot be changed", name, *value, spec.Routing)
			}
		case name == configDurability:
			if value != nil && *value != string(spec.Durability) {
				return r, errorf(kerr.InvalidConfig, "%s %q: only %s is supported for this topic; create other streams with 'felix stream create'", name, *value, spec.Durability)
			}
		case !slices.Contains(storedConfigNames, name) && !slices.Contains(storageConfigNames, name):
			return r, errorf(kerr.InvalidConfig, "the topic setting %q is unknown to Felix", name)
		}
	}
	if r.Compact { // as in Kafka, the limits do not apply to a compacted topic
		r = catalog.Retention{Compact: true}
	}
	return r, nil
}

// withImpliedLimits returns settings with the retention limits that a change implies. A deleted retention.ms becomes the
// broker's default, unless that is shorter. Limits that were set on a compact topic apply once its policy changes.
func (c *conn) withImpliedLimits(before *catalog.StreamSpec, settings map[string]*string) map[string]*string {
	settings = maps.Clone(settings)
	age, compact := c.srv.cfg.DefaultRetention, strings.TrimSpace(orEmpty(settings[configCleanup])) == "compact"
	if value, ok := settings[configRetentionTime]; ok && value == nil && age > 0 && before.Retention.MaxAge > 0 && !compact {
		settings[configRetentionTime] = new(formatLimit(max(age, before.Retention.MaxAge).Milliseconds()))
	}
	for _, name := range []string{configRetentionTime, configRetentionBytes} {
		if _, ok := settings[name]; !ok && inactiveLimit(before, name) != "" {
			settings[name] = new(inactiveLimit(before, name))
		}
	}
	return settings
}

// inactiveLimit returns the retention limit that was set on a compact topic, or "" if there is none.
func inactiveLimit(spec *catalog.StreamSpec, name string) string {
	if !spec.Retention.Compact {
		return ""
	}
	return topicconfig.Get(spec.TopicConfig, name)
}

// checkLimitsApply returns an error if valid settings name a limit that a topic with the given retention would not store.
func (c *conn) checkLimitsApply(r catalog.Retention, settings map[string]*string) error {
	if c.storesConfigs() {
		if value := settings[configMaxMessage]; value != nil && parseLimit(strings.TrimSpace(*value)) > int64(c.svc.MaxBatchBytes) {
			return errorf(kerr.InvalidConfig, "%s cannot exceed the broker's limits.max_batch_bytes of %d", configMaxMessage, c.svc.MaxBatchBytes)
		}
		return nil
	}
	for _, name := range []string{configRetentionTime, configRetentionBytes} {
		if value := settings[name]; r.Compact && value != nil && *value != "-1" {
			return errorf(kerr.InvalidConfig, "%s has no effect with cleanup.policy=compact; set the policy to delete or compact,delete", name)
		}
	}
	if value := settings[configMaxMessage]; value != nil && *value != strconv.Itoa(c.svc.MaxBatchBytes) {
		return errorf(kerr.InvalidConfig, "%s has no effect on one topic until 'felix cluster finalize' enables format version 8; the broker's limits.max_batch_bytes of %d applies", configMaxMessage, c.svc.MaxBatchBytes)
	}
	return nil
}

type config = kmsg.DescribeConfigsResponseResourceConfig

func fixedConfig(name, value string, kind kmsg.ConfigType) config {
	return config{Name: name, Value: &value, ReadOnly: true, Source: kmsg.ConfigSourceDefaultConfig, ConfigType: kind}
}

func topicConfig(name, value, defaultValue string, kind kmsg.ConfigType) config {
	c := config{Name: name, Value: &value, Source: kmsg.ConfigSourceDynamicTopicConfig, ConfigType: kind}
	if value == defaultValue {
		c.Source = kmsg.ConfigSourceDefaultConfig
	}
	return c
}

func formatLimit(n int64) string {
	if n == 0 {
		n = -1
	}
	return strconv.FormatInt(n, 10)
}

func (c *conn) topicConfigs(spec *catalog.StreamSpec) []config {
	r, defaultAge := spec.Retention, c.srv.cfg.DefaultRetention
	if r.Compact {
		defaultAge = 0
	}
	limit := func(name string, n, unset int64) config {
		return topicConfig(name, cmp.Or(inactiveLimit(spec, name), formatLimit(n)), formatLimit(unset), kmsg.ConfigTypeLong)
	}
	return slices.Concat([]config{
		topicConfig(configCleanup, cleanupPolicy(spec), "delete", kmsg.ConfigTypeList),
		limit(configRetentionTime, r.MaxAge.Milliseconds(), defaultAge.Milliseconds()),
		limit(configRetentionBytes, r.MaxBytes/int64(spec.Shards), 0),
		fixedConfig(configDurability, string(spec.Durability), kmsg.ConfigTypeString),
		fixedConfig(configRouting, spec.Routing.String(), kmsg.ConfigTypeString),
	}, storageConfigs(spec), c.describeStored(spec))
}

func (c *conn) describeConfigs(req *kmsg.DescribeConfigsRequest) kmsg.Response {
	ctx, cancel := c.adminContext(0)
	defer cancel()
	resp := listResponse{c: c, flexible: req.IsFlexible()}
	defer resp.release()
	described := make(map[string]bool) // repeating a topic must not multiply the response
	for _, wanted := range req.Resources {
		if wanted.ResourceType == kmsg.ConfigResourceTypeTopic && len(wanted.ConfigNames) == 0 {
			if described[wanted.ResourceName] {
				continue
			}
			described[wanted.ResourceName] = true
		}
		r := kmsg.DescribeConfigsResponseResource{ResourceType: wanted.ResourceType, ResourceName: wanted.ResourceName}
		configs, err := c.resourceConfigs(ctx, wanted.ResourceType, wanted.ResourceName)
		r.ErrorCode, r.ErrorMessage = adminResult(err)
		r.Configs = slices.DeleteFunc(configs, func(c config) bool {
			return len(wanted.ConfigNames) > 0 && !slices.Contains(wanted.ConfigNames, c.Name)
		})
		if err := resp.add(&kmsg.DescribeConfigsResponse{Resources: []kmsg.DescribeConfigsResponseResource{r}}); err != nil {
			return c.fail(err)
		}
	}
	return resp.send()
}

// brokerConfigs never reports more replicas than the client sees brokers. Health checks compare the two numbers, and the
// brokers behind a load balancer appear as one.
func (c *conn) brokerConfigs() []config {
	replicas, visible := c.replicationFactor(new(c.defaultSpec(catalog.Name{}))), len(c.brokers().all())
	return []config{
		fixedConfig("auto.create.topics.enable", strconv.FormatBool(c.createsTopics()), kmsg.ConfigTypeBoolean),
		fixedConfig("default.replication.factor", strconv.Itoa(min(replicas, visible)), kmsg.ConfigTypeInt),
		fixedConfig("delete.topic.enable", strconv.FormatBool(!c.isRelay()), kmsg.ConfigTypeBoolean),
		fixedConfig("log.retention.ms", formatLimit(c.srv.cfg.DefaultRetention.Milliseconds()), kmsg.ConfigTypeLong),
		fixedConfig("message.max.bytes", strconv.Itoa(c.svc.MaxBatchBytes), kmsg.ConfigTypeInt),
		fixedConfig(configMinInSync, strconv.Itoa(min(replicas/2+1, visible)), kmsg.ConfigTypeInt),
		fixedConfig("num.partitions", "1", kmsg.ConfigTypeInt),
	}
}

func (c *conn) resourceConfigs(ctx context.Context, kind kmsg.ConfigResourceType, resource string) ([]config, error) {
	if kind == kmsg.ConfigResourceTypeBroker {
		return c.brokerConfigs(), nil
	}
	if kind != kmsg.ConfigResourceTypeTopic {
		return nil, errorf(kerr.InvalidRequest, "only topics and brokers have settings")
	}
	name, err := c.streamName(resource)
	if err != nil {
		return nil, err
	}
	_, denied := c.session.Authorize(auth.StreamRead, service.StreamTarget(name))
	if denied != nil && denied.Code == wire.CodeForbidden {
		_, denied = c.session.Authorize(auth.StreamManage, service.StreamTarget(name))
	}
	if denied != nil {
		return nil, denied
	}
	e, err := c.catalogEntry(ctx, catalog.Name(name))
	if code, _ := adminResult(err); code == kerr.RequestTimedOut.Code && c.srv.cfg.Cluster != nil {
		e = c.srv.cfg.Cluster.LastEntry(catalog.Name(name)) // tools read the settings before they list unavailable partitions
	}
	if e == nil {
		return nil, err
	}
	return c.topicConfigs(&e.Spec), nil
}
