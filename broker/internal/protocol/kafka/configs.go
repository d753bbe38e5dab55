package kafka

import (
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
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/wire"
)

var (
	_ = handle(1, 4, (*conn).describeConfigs).limitTo(64 << 10) // a response is many times larger than its request
	_ = handle(0, 1, (*conn).alterConfigs)
)

const configCleanup, configRetentionTime, configRetentionBytes = "cleanup.policy", "retention.ms", "retention.bytes"

const configMaxMessage, configTimestampType, configDurability = "max.message.bytes", "message.timestamp.type", "felix.durability"

// ignoredConfigs tune Kafka's storage and have no equivalent. They are accepted, because applications commonly set them.
var ignoredConfigs = []string{
	"file.delete.delay.ms", "flush.messages", "flush.ms", "index.interval.bytes", "min.cleanable.dirty.ratio", "min.insync.replicas",
	"preallocate", "segment.bytes", "segment.index.bytes", "segment.jitter.ms", "segment.ms", "unclean.leader.election.enable",
}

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
				if limit, err = strconv.ParseInt(*value, 10, 64); err != nil || limit <= 0 {
					return r, errorf(kerr.InvalidConfig, "%s %q: must be a positive number, or -1 for no limit", name, *value)
				}
			}
			if name == configRetentionBytes {
				// Tools write back the rounded value that they read, which must not lower the limit.
				if limit == 0 || limit != r.MaxBytes/int64(spec.Shards) {
					r.MaxBytes = totalBytes(limit, spec.Shards)
				}
			} else if r.MaxAge = 0; limit <= math.MaxInt64/int64(time.Millisecond) { // a longer time means no limit
				r.MaxAge = time.Duration(limit) * time.Millisecond
			}
		case name == configMaxMessage:
			if n, err := strconv.Atoi(orEmpty(value)); value != nil && (err != nil || n < 0) {
				return r, errorf(kerr.InvalidConfig, "%s %q: must be a number of bytes", name, *value)
			}
		case name == configTimestampType:
			if value != nil && *value != "CreateTime" {
				return r, errorf(kerr.InvalidConfig, "%s %q: only CreateTime is supported", name, *value)
			}
		case name == configDurability:
			if value != nil && *value != string(spec.Durability) {
				return r, errorf(kerr.InvalidConfig, "%s %q: only %s is supported for this topic; create other streams with 'felix stream create'", name, *value, spec.Durability)
			}
		case !slices.Contains(ignoredConfigs, name) && !slices.Contains(storageConfigNames, name):
			return r, errorf(kerr.InvalidConfig, "the topic setting %q is unknown to Felix", name)
		}
	}
	if r.Compact { // as in Kafka, the limits do not apply to a compacted topic
		r = catalog.Retention{Compact: true}
	}
	return r, nil
}

// checkLimitsApply returns an error if valid settings name a limit that a topic with the given retention does not enforce.
func (c *conn) checkLimitsApply(r catalog.Retention, settings map[string]*string) error {
	for _, name := range []string{configRetentionTime, configRetentionBytes} {
		if value := settings[name]; r.Compact && value != nil && *value != "-1" {
			return errorf(kerr.InvalidConfig, "%s has no effect with cleanup.policy=compact; set the policy to delete or compact,delete", name)
		}
	}
	if value := settings[configMaxMessage]; value != nil && *value != strconv.Itoa(c.svc.MaxBatchBytes) {
		return errorf(kerr.InvalidConfig, "%s has no effect on one topic; the broker's limits.max_batch_bytes of %d applies", configMaxMessage, c.svc.MaxBatchBytes)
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
	r := spec.Retention
	return append([]config{
		topicConfig(configCleanup, cleanupPolicy(spec), "delete", kmsg.ConfigTypeList),
		topicConfig(configRetentionTime, formatLimit(r.MaxAge.Milliseconds()), "-1", kmsg.ConfigTypeLong),
		topicConfig(configRetentionBytes, formatLimit(r.MaxBytes/int64(spec.Shards)), "-1", kmsg.ConfigTypeLong),
		fixedConfig(configMaxMessage, strconv.Itoa(c.svc.MaxBatchBytes), kmsg.ConfigTypeInt),
		fixedConfig(configTimestampType, "CreateTime", kmsg.ConfigTypeString),
		fixedConfig(configDurability, string(spec.Durability), kmsg.ConfigTypeString),
	}, storageConfigs(spec)...)
}

func (c *conn) describeConfigs(req *kmsg.DescribeConfigsRequest) kmsg.Response {
	ctx, cancel := c.adminContext(0)
	defer cancel()
	resp := kmsg.NewPtrDescribeConfigsResponse()
	for _, wanted := range req.Resources {
		r := kmsg.DescribeConfigsResponseResource{ResourceType: wanted.ResourceType, ResourceName: wanted.ResourceName}
		configs, err := c.resourceConfigs(ctx, wanted.ResourceType, wanted.ResourceName)
		r.ErrorCode, r.ErrorMessage = adminResult(err)
		r.Configs = slices.DeleteFunc(configs, func(c config) bool {
			return len(wanted.ConfigNames) > 0 && !slices.Contains(wanted.ConfigNames, c.Name)
		})
		resp.Resources = append(resp.Resources, r)
	}
	return resp
}

func (c *conn) resourceConfigs(ctx context.Context, kind kmsg.ConfigResourceType, resource string) ([]config, error) {
	if kind == kmsg.ConfigResourceTypeBroker {
		return []config{
			fixedConfig("auto.create.topics.enable", strconv.FormatBool(c.createsTopics()), kmsg.ConfigTypeBoolean),
			fixedConfig("delete.topic.enable", strconv.FormatBool(!c.isRelay()), kmsg.ConfigTypeBoolean),
			fixedConfig("message.max.bytes", strconv.Itoa(c.svc.MaxBatchBytes), kmsg.ConfigTypeInt),
			fixedConfig("num.partitions", "1", kmsg.ConfigTypeInt),
		}, nil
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
	if err != nil {
		return nil, err
	}
	return c.topicConfigs(&e.Spec), nil
}

func (c *conn) alterConfigs(req *kmsg.IncrementalAlterConfigsRequest) kmsg.Response {
	ctx, cancel := c.adminContext(0)
	defer cancel()
	resp := kmsg.NewPtrIncrementalAlterConfigsResponse()
	for i, wanted := range req.Resources {
		r := kmsg.IncrementalAlterConfigsResponseResource{ResourceType: wanted.ResourceType, ResourceName: wanted.ResourceName}
		r.ErrorCode, r.ErrorMessage = adminResult(c.alterTopic(ctx, &req.Resources[i], req.ValidateOnly))
		resp.Resources = append(resp.Resources, r)
	}
	return resp
}

func (c *conn) alterTopic(ctx context.Context, r *kmsg.IncrementalAlterConfigsRequestResource, validateOnly bool) error {
	if r.ResourceType != kmsg.ConfigResourceTypeTopic {
		return errorf(kerr.InvalidRequest, "only the settings of topics can be changed")
	}
	e, only, err := c.changeable(ctx, r.ResourceName)
	if err != nil {
		return err
	}
	settings := make(map[string]*string, len(r.Configs))
	for _, config := range r.Configs {
		switch config.Op {
		case kmsg.IncrementalAlterConfigOpSet:
			if config.Value == nil {
				return errorf(kerr.InvalidRequest, "%s cannot be set to null; delete the setting to restore its default", config.Name)
			}
			settings[config.Name] = config.Value
		case kmsg.IncrementalAlterConfigOpDelete:
			settings[config.Name] = nil
		default:
			return errorf(kerr.InvalidConfig, "%s can only be set or deleted", config.Name)
		}
	}
	after, err := c.configured(&e.Spec, settings, true)
	if err == nil {
		err = c.checkLimitsApply(after.Retention, settings)
	}
	if err != nil || after == e.Spec {
		return err
	}
	return c.updateTopic(ctx, e, changeBetween(&e.Spec, &after, only), validateOnly)
}

// changeBetween returns the update for the topic settings that differ.
func changeBetween(before, after *catalog.StreamSpec, only catalog.Condition) catalog.Change {
	change := catalog.Change{If: only}
	if after.Retention != before.Retention {
		change.Retention = &after.Retention
		if limit := before.Retention.MaxBytes; limit == 0 || after.Retention.MaxBytes < limit {
			change.ShardLimit = &catalog.ShardLimit{} // retention.bytes limits each partition, whatever the others store
		}
	}
	if after.StorageCompression != before.StorageCompression {
		change.StorageCompression = &after.StorageCompression
	}
	if after.Compaction != before.Compaction {
		change.Compaction, change.IgnoreFormerShards = &after.Compaction, !before.Compaction.Enabled
		change.If.Compaction = &before.Compaction // the change repeats the other fields, which could undo a concurrent change
	}
	return change
}
