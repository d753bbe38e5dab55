package kafka

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/wire"
)

// logDir is the name of the only log directory. Tenants learn neither the real path nor the disk's capacity.
const logDir = "/felix"

var _ = handle(0, 4, (*conn).describeLogDirs)

func (c *conn) describeLogDirs(req *kmsg.DescribeLogDirsRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeLogDirsResponse()
	resp.Dirs = []kmsg.DescribeLogDirsResponseDir{{Dir: logDir, TotalBytes: -1, UsableBytes: -1}}
	if c.isRelay() { // a relay stores no logs
		return resp
	}
	ctx, cancel := c.adminContext(0)
	defer cancel()
	wanted := make(map[topicPartition]bool)
	for _, t := range req.Topics {
		for _, partition := range t.Partitions {
			wanted[topicPartition{t.Topic, partition}] = true
		}
	}
	names, err := c.readableStreams(ctx, req)
	if err != nil && !errors.Is(err, auth.ErrTooManyStreams) {
		return c.fail(err) // the failure is transient, and no code makes clients retry
	}
	if err != nil { // before version 3, clients infer this code from the lack of directories
		c.logRejection(kmsg.DescribeLogDirs, errorf(kerr.ClusterAuthorizationFailed, "%v", err))
		resp.ErrorCode, resp.Dirs = kerr.ClusterAuthorizationFailed.Code, nil
		return resp
	}
	dir, view := &resp.Dirs[0], c.brokers()
	for i, sizes := range c.srv.cfg.LogSizes(ctx, names, func(node string) bool { return view.serving(node) == view.self }) {
		t := kmsg.DescribeLogDirsResponseDirTopic{Topic: names[i].Stream}
		for _, shard := range slices.Sorted(maps.Keys(sizes)) {
			if req.Topics == nil || wanted[topicPartition{t.Topic, int32(shard)}] {
				t.Partitions = append(t.Partitions, kmsg.DescribeLogDirsResponseDirTopicPartition{Partition: int32(shard), Size: sizes[shard]})
			}
		}
		if len(t.Partitions) > 0 {
			dir.Topics = append(dir.Topics, t)
		}
	}
	return resp
}

// requestedTopics returns, in name order, the existing topics that a request selects and the session has a permission for.
func (c *conn) requestedTopics(ctx context.Context, req *kmsg.DescribeLogDirsRequest) ([]wire.KafkaTopic, error) {
	if req.Topics == nil {
		return c.session.KafkaTopics(ctx, c.namespace)
	}
	var named []string
	for _, t := range req.Topics {
		if len(t.Partitions) > 0 {
			named = append(named, t.Topic)
		}
	}
	slices.Sort(named)
	return c.session.NamedKafkaTopics(ctx, c.namespace, slices.Compact(named))
}

// readableStreams returns the streams of the requested topics that the session may read or manage.
func (c *conn) readableStreams(ctx context.Context, req *kmsg.DescribeLogDirsRequest) (names []catalog.Name, _ error) {
	topics, err := c.requestedTopics(ctx, req)
	if err != nil {
		return nil, err
	}
	for _, topic := range topics {
		name, err := c.streamName(topic.Name)
		if err != nil {
			continue
		}
		_, denied := c.session.Authorize(auth.StreamRead, service.StreamTarget(name))
		if denied != nil && denied.Code == wire.CodeForbidden {
			_, denied = c.session.Authorize(auth.StreamManage, service.StreamTarget(name))
		}
		if denied == nil {
			names = append(names, catalog.Name(name))
		} else if denied.Code != wire.CodeForbidden {
			return nil, denied
		}
	}
	return names, nil
}
