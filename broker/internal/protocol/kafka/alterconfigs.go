package kafka

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/topicconfig"
	"felix.dev/felix/internal/base/audit"
)

var (
	_ = handle(0, 2, (*conn).alterConfigs)
	_ = handle(0, 1, (*conn).incrementalAlterConfigs)
)

func (c *conn) alterConfigs(req *kmsg.AlterConfigsRequest) kmsg.Response {
	ctx, cancel := c.adminContext(0)
	defer cancel()
	resp := kmsg.NewPtrAlterConfigsResponse()
	for _, wanted := range req.Resources {
		r := kmsg.AlterConfigsResponseResource{ResourceType: wanted.ResourceType, ResourceName: wanted.ResourceName}
		err := c.alterTopic(ctx, r.ResourceType, r.ResourceName, req.ValidateOnly, func(spec *catalog.StreamSpec) (map[string]*string, error) {
			settings := c.safeResets(spec)
			for _, config := range wanted.Configs {
				if config.Value != nil {
					settings[config.Name] = config.Value
				}
			}
			return settings, nil
		})
		r.ErrorCode, r.ErrorMessage = adminResult(err)
		resp.Resources = append(resp.Resources, r)
	}
	return resp
}

// safeResets returns the settings that AlterConfigs resets if it omits them. Kafka resets all, but here a setting keeps
// its value if the default could delete records.
func (c *conn) safeResets(spec *catalog.StreamSpec) map[string]*string {
	settings := map[string]*string{configCompression: nil, configMaxLag: nil}
	for name := range storedConfigs {
		settings[name] = nil
	}
	if age := c.srv.cfg.DefaultRetention; age == 0 || age >= spec.Retention.MaxAge {
		settings[configRetentionTime] = nil
	}
	if spec.Durability != catalog.Memory && spec.Retention.OnFull != catalog.RejectNew { // these depend on their size
		settings[configRetentionBytes] = nil
	}
	if spec.Compaction.TombstoneLifetime < defaultTombstoneLifetime {
		settings[configTombstoneLifetime] = nil
	}
	return settings
}

func (c *conn) incrementalAlterConfigs(req *kmsg.IncrementalAlterConfigsRequest) kmsg.Response {
	ctx, cancel := c.adminContext(0)
	defer cancel()
	resp := kmsg.NewPtrIncrementalAlterConfigsResponse()
	for _, wanted := range req.Resources {
		r := kmsg.IncrementalAlterConfigsResponseResource{ResourceType: wanted.ResourceType, ResourceName: wanted.ResourceName}
		err := c.alterTopic(ctx, r.ResourceType, r.ResourceName, req.ValidateOnly, func(spec *catalog.StreamSpec) (map[string]*string, error) {
			return resolveOperations(spec, wanted.Configs)
		})
		r.ErrorCode, r.ErrorMessage = adminResult(err)
		resp.Resources = append(resp.Resources, r)
	}
	return resp
}

// resolveOperations returns the value of each named setting after its operation, or nil if it is deleted.
func resolveOperations(spec *catalog.StreamSpec, operations []kmsg.IncrementalAlterConfigsRequestResourceConfig) (map[string]*string, error) {
	settings := make(map[string]*string, len(operations))
	for _, o := range operations {
		switch _, repeated := settings[o.Name]; {
		case o.Op == kmsg.IncrementalAlterConfigOpDelete:
			settings[o.Name] = nil
		case o.Value == nil:
			return nil, errorf(kerr.InvalidRequest, "%s cannot be set to null; delete the setting to restore its default", o.Name)
		case o.Op == kmsg.IncrementalAlterConfigOpSet:
			settings[o.Name] = o.Value
		case o.Op != kmsg.IncrementalAlterConfigOpAppend && o.Op != kmsg.IncrementalAlterConfigOpSubtract:
			return nil, errorf(kerr.InvalidRequest, "%s: operation %d is unknown", o.Name, o.Op)
		case repeated:
			return nil, errorf(kerr.InvalidRequest, "the request names %s more than once", o.Name)
		case len(*o.Value) > topicconfig.MaxBytes:
			return nil, errorf(kerr.InvalidConfig, "%s: the value exceeds %d bytes", o.Name, topicconfig.MaxBytes)
		case o.Name == configCleanup:
			settings[o.Name] = new(editList(cleanupPolicy(spec), o.Op, *o.Value))
		case storedConfigs[o.Name].kind == kmsg.ConfigTypeList:
			settings[o.Name] = new(editList(topicconfig.Get(spec.TopicConfig, o.Name), o.Op, *o.Value))
		default:
			return nil, errorf(kerr.InvalidConfig, "%s is not a list, so it can only be set or deleted", o.Name)
		}
	}
	return settings, nil
}

func editList(current string, op kmsg.IncrementalAlterConfigOp, items string) string {
	list := splitList(current)
	for _, item := range splitList(items) {
		if op == kmsg.IncrementalAlterConfigOpSubtract {
			list = slices.DeleteFunc(list, func(s string) bool { return s == item })
		} else if !slices.Contains(list, item) {
			list = append(list, item)
		}
	}
	return strings.Join(list, ",")
}

// alterTopic applies the settings that resolve derives from the topic's current ones.
func (c *conn) alterTopic(ctx context.Context, kind kmsg.ConfigResourceType, topic string, validateOnly bool,
	resolve func(*catalog.StreamSpec) (map[string]*string, error),
) error {
	if kind != kmsg.ConfigResourceTypeTopic {
		return errorf(kerr.InvalidRequest, "only the settings of topics can be changed")
	}
	return c.changeTopic("stream.update", topic, validateOnly, func(name catalog.Name, changed *audit.Settings) error {
		e, only, err := c.changeable(ctx, name)
		if err != nil {
			return err
		}
		settings, err := resolve(&e.Spec)
		if err != nil {
			return err
		}
		after, err := c.configured(&e.Spec, settings, true)
		if err == nil {
			err = c.checkLimitsApply(after.Retention, settings)
		}
		if err != nil || after == e.Spec {
			return err
		}
		c.addChangedConfigs(changed, &e.Spec, &after)
		return c.updateTopic(ctx, e, changeBetween(&e.Spec, &after, only), validateOnly)
	})
}

// changeBetween returns the update for the topic settings that differ.
func changeBetween(before, after *catalog.StreamSpec, only catalog.Condition) catalog.Change {
	change := catalog.Change{If: only, TopicConfig: topicconfig.Diff(before.TopicConfig, after.TopicConfig)}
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
