package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// distinctValues is the number of records after which their values repeat.
const distinctValues = 4099

// kafkaTopic is a topic and the clients that use it.
type kafkaTopic struct {
	server      *kafkaServer
	name        string
	recordBytes int
	values      []byte
	produced    atomic.Int64

	clients   []*kgo.Client
	consumers sync.WaitGroup
}

// newTopic chooses the name of a topic, without creating it.
func (s *kafkaServer) newTopic() *kafkaTopic {
	s.topics++
	return &kafkaTopic{server: s, name: fmt.Sprint("topic", s.topics)}
}

// createTopic creates a topic with one partition, for random records.
func (s *kafkaServer) createTopic(ctx context.Context, fsync bool, recordBytes int) (*kafkaTopic, error) {
	t := s.newTopic()
	t.recordBytes, t.values = recordBytes, options{size: distinctValues * recordBytes}.payload()
	if s.felixAdmin != "" {
		return t, s.createFelixStream(ctx, t.name, fsync)
	}
	if err := t.create(ctx, 1, 1, fsync); err != nil {
		return nil, err
	}
	return t, pollUntil("the topic to have a leader", func() bool { return t.checkEnd(ctx) == nil })
}

func (t *kafkaTopic) create(ctx context.Context, partitions, replicas int, fsync bool) error {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: t.name, NumPartitions: int32(partitions), ReplicationFactor: int16(replicas)}}
	if fsync {
		req.Topics[0].Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "flush.messages", Value: new("1")}}
	}
	resp, err := req.RequestWith(ctx, t.server.client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

func (t *kafkaTopic) value(record int64) []byte {
	return t.values[int(record%distinctValues)*t.recordBytes:][:t.recordBytes]
}

// nextRecord returns a record that the caller must produce.
func (t *kafkaTopic) nextRecord() *kgo.Record {
	return &kgo.Record{Topic: t.name, Value: t.value(t.produced.Add(1) - 1)}
}

func (t *kafkaTopic) newClient(opts ...kgo.Opt) (*kgo.Client, error) {
	c, err := kgo.NewClient(append(opts, t.server.options...)...)
	if err == nil {
		t.clients = append(t.clients, c)
	}
	return c, err
}

// newProducer returns an idempotent producer that has connected and produced one record. It does not compress, because
// the values are random.
func (t *kafkaTopic) newProducer(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
	c, err := t.newClient(append(opts, kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	if err != nil {
		return nil, err
	}
	return c, c.ProduceSync(ctx, t.nextRecord()).FirstErr()
}

// checkEnd returns an error unless the topic has exactly as many records as were produced.
func (t *kafkaTopic) checkEnd(ctx context.Context) error {
	latest := kmsg.NewListOffsetsRequestTopicPartition()
	latest.Timestamp = -1
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: t.name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{latest}}}
	resp, err := req.RequestWith(ctx, t.server.client.SeedBrokers()[0])
	if err != nil {
		return err
	}
	p := resp.Topics[0].Partitions[0]
	if p.ErrorCode == 0 && p.Offset != t.produced.Load() {
		return fmt.Errorf("the topic has %d records, and %d were produced", p.Offset, t.produced.Load())
	}
	return kerr.ErrorForCode(p.ErrorCode)
}

// delete closes the clients and deletes the topic. It then syncs the file system, so that the next workload does not
// pay for this one's writes.
func (t *kafkaTopic) delete(ctx context.Context) error {
	for _, c := range t.clients {
		t.consumers.Go(c.Close)
	}
	t.consumers.Wait()
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TopicNames, req.Topics = []string{t.name}, []kmsg.DeleteTopicsRequestTopic{{Topic: &t.name}}
	resp, err := req.RequestWith(ctx, t.server.client)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(resp.Topics[0].ErrorCode); err != nil {
		return err
	}
	return t.server.command(ctx, "sync", "--file-system", ".").Run()
}
