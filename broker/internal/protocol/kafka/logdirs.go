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
	wanted := make(map[string][]int32)
	for _, t := range req.Topics {
		wanted[t.Topic] = append(wanted[t.Topic], t.Partitions...)
	}
	names, err := c.readableStreams(ctx, func(topic string) bool { return req.Topics == nil || len(wanted[topic]) > 0 })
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
			if req.Topics == nil || slices.Contains(wanted[t.Topic], int32(shard)) {
				t.Partitions = append(t.Partitions, kmsg.DescribeLogDirsResponseDirTopicPartition{Partition: int32(shard), Size: sizes[shard]})
			}
		}
		if len(t.Partitions) > 0 {
			dir.Topics = append(dir.Topics, t)
		}
	}
	return resp
}

// readableStreams returns the streams of the selected topics that the session may read or manage.
func (c *conn) readableStreams(ctx context.Context, selected func(topic string) bool) (names []catalog.Name, _ error) {
	topics, err := c.session.KafkaTopics(ctx, c.namespace)
	if err != nil {
		return nil, err
	}
	for _, topic := range topics {
		name, err := c.streamName(topic.Name)
		if err != nil || !selected(topic.Name) {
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
