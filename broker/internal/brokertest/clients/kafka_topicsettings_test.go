package clients

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// simulateUnfinalized is like simulate, with a standalone broker that is still at format version 7.
func simulateUnfinalized(t *testing.T, test func(*testing.T, *kafkaFixture), change ...func(*broker.Config)) {
	t.Helper()
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		f := &kafkaFixture{t: t, Cluster: simcluster.New(t, testkit.Seed(t))}
		n := f.AddStandalone("n1", append(change, withKafka)...)
		testkit.Must(t, vfs.MkdirAllSync(n.Disk(), simcluster.DataDir, 0o750))
		stored, err := catalog.Open(catalog.Config{FS: n.Disk(), Path: simcluster.DataDir + "/catalog.json"})
		testkit.Must(t, err)
		testkit.Must(t, stored.Finalize(7))
		n.Start()
		test(t, f)
	})
}

// replaceConfigs sends AlterConfigs with NAME=VALUE pairs.
func (c *rawConn) replaceConfigs(topic string, pairs ...string) int16 {
	c.t.Helper()
	r := kmsg.AlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic}
	for _, config := range topicWith(topic, pairs...).Configs {
		r.Configs = append(r.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: config.Name, Value: config.Value})
	}
	return call[*kmsg.AlterConfigsResponse](c, &kmsg.AlterConfigsRequest{Version: 2, Resources: []kmsg.AlterConfigsRequestResource{r}}).Resources[0].ErrorCode
}

func (c *rawConn) editConfig(topic, name string, op kmsg.IncrementalAlterConfigOp, value string) int16 {
	c.t.Helper()
	return call[*kmsg.IncrementalAlterConfigsResponse](c, &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Op: op, Value: &value}},
	}}}).Resources[0].ErrorCode
}

// The file has the defaults of LogConfig in Apache Kafka 4.4.
func TestKafkaDefaultsReadBack(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		text, err := os.ReadFile("testdata/topic-defaults.txt")
		testkit.Must(t, err)
		c, defaults := f.login("n1", f.Token), strings.Fields(string(text))
		equal(t, "number of settings", len(defaults), 37)
		wantCode(t, c.createTopic(topicWith("created", defaults...)), nil)
		wantCode(t, c.createTopic(topicWith("altered")), nil)
		wantCode(t, c.replaceConfigs("altered", defaults...), nil)
		f.Node("n1").Stop()
		f.Node("n1").Start()
		c = f.login("n1", f.Token)
		c.wantConfigs("created", defaults...)
		c.wantConfigs("altered", defaults...)
	})
}

func TestAcceptedSettingsReadBack(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		c := f.login("n1", f.Token)
		wantCode(t, c.createTopic(topicWith("t", "segment.ms=soon", "max.message.bytes=9000", "felix.compaction=false")), nil)
		c.wantConfigs("t", "segment.ms=604800000", "max.message.bytes=2000")
		for _, pair := range []string{
			"compression.type=uncompressed", "compression.type=gzip", "compression.type=snappy", "compression.type=zstd", "compression.type=lz4",
			"flush.messages=2", "cleanup.policy=compact,delete", "cleanup.policy=compact", "retention.ms=60000", "cleanup.policy=delete,compact",
		} {
			name, value, _ := strings.Cut(pair, "=")
			wantCode(t, c.setConfig("t", name, value), nil)
			c.wantConfigs("t", pair)
		}
		for name, invalid := range map[string]string{
			"max.message.bytes": "2001", "remote.storage.enable": "true", "message.timestamp.after.max.ms": "-1",
			"leader.replication.throttled.replicas": "0:1;flush.ms=1", "follower.replication.throttled.replicas": strings.Repeat("0:1,", 600),
		} {
			wantCode(t, c.setConfig("t", name, invalid), kerr.InvalidConfig)
		}
		_, err := f.Node("n1").Admin().UpdateStream(t.Context(), topicName("t"), admin.StreamChange{StorageCompression: new("none")})
		testkit.Must(t, err)
		c.wantConfigs("t", "compression.type=producer", "flush.messages=2", "retention.ms=60000")

		repeated := kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t"}
		req := &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{repeated, repeated}}
		equal(t, "descriptions of a repeated topic", len(call[*kmsg.DescribeConfigsResponse](c, req).Resources), 1)
	}, func(cfg *broker.Config) { cfg.Limits.MaxBatchBytes = 2000 })
}

func TestUnmetMinInSyncIsLoweredAndLogged(t *testing.T) {
	logged, count := captureLog(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		c := f.login("n1", f.Token)
		for _, copies := range []string{"1", "2"} {
			wantCode(t, c.createTopic(topicWith(copies, "min.insync.replicas="+copies)), nil)
			c.wantConfigs(copies, "min.insync.replicas=1")
			c.produce(copies, one("a"), nil)
		}
		equal(t, "warnings", count("min.insync.replicas exceeds"), 1)
	}, logged)
}

func TestEnforcedSettingsRequireFinalizing(t *testing.T) {
	testkit.Raced(t)
	simulateUnfinalized(t, func(t *testing.T, f *kafkaFixture) {
		c := f.login("n1", f.Token)
		wantCode(t, c.createTopic(topicWith("t", "segment.ms=1", "local.retention.ms=-2", "message.timestamp.type=CreateTime")), nil)
		wantCode(t, c.replaceConfigs("t", "retention.ms=60000", "min.insync.replicas=2"), nil)
		wantCode(t, c.setConfig("t", "message.timestamp.type", "LogAppendTime"), kerr.InvalidConfig)
		wantCode(t, c.setConfig("t", "message.timestamp.after.max.ms", "1"), kerr.InvalidConfig)
	})
}

func TestTopicLimitsRejectBatches(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		at := func(d time.Duration) func(*kmsg.RecordBatch) {
			return func(b *kmsg.RecordBatch) { b.FirstTimestamp = time.Now().Add(d).UnixMilli() }
		}
		value := strings.Repeat("v", 200)
		wantCode(t, f.login("n1", f.Token).createTopic(topicWith("t", fmt.Sprint("max.message.bytes=", len(one(value))),
			"max.decompressed.message.bytes=500", "message.timestamp.before.max.ms=3600000", "message.timestamp.after.max.ms=60000")), nil)
		for _, values := range [][2]string{{"1", "1"}, {"2", "2"}, {"3", "2"}} {
			c := f.login("n1", f.Token)
			wantCode(t, c.setConfig("t", "min.insync.replicas", values[0]), nil)
			c.wantConfigs("t", "min.insync.replicas="+values[1])
		}
		f.AddRelay("relay", f.Nodes(), withKafka).Start()
		for _, node := range []string{"n1", "n2", "relay"} {
			c := f.login(node, f.Token)
			first := c.produce("t", one(value, at(-59*time.Minute)), nil)
			c.produce("t", one(value+"v", at(0)), kerr.MessageTooLarge)
			c.produce("t", one(value+value+value, at(0), compressed(codecs[0])), kerr.InvalidRecord)
			c.produce("t", one("old", at(-61*time.Minute)), kerr.InvalidTimestamp)
			c.produce("t", one("new", at(2*time.Minute), compressed(codecs[0])), kerr.InvalidTimestamp)
			equal(t, "offset after the rejections at "+node, c.produce("t", one(value+value, at(time.Minute), compressed(codecs[0])), nil), first+1)
			c.produce("t", one("no time", func(b *kmsg.RecordBatch) { b.FirstTimestamp = -1 }), nil)
		}
	})
}

func TestLogAppendTimeReplacesProducerTimes(t *testing.T) {
	testkit.Long(t)
	for _, compression := range []string{"producer", "zstd"} {
		t.Run(compression, func(t *testing.T) {
			simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
				c := f.login("n1", f.Token)
				wantCode(t, c.createTopic(topicWith("t", "compression.type="+compression)), nil)
				c.wantConfigs("t", "message.timestamp.type=CreateTime", "min.insync.replicas=2")
				c.produce("t", one("earlier"), nil)
				wantCode(t, c.setConfig("t", "message.timestamp.type", "LogAppendTime"), nil)
				wantCode(t, c.setConfig("t", "message.timestamp.before.max.ms", "1"), nil)
				f.AddRelay("relay", f.Nodes(), withKafka).Start()
				nodes := []string{"n1", "n2", "n3", "relay"}
				var spans [][2]int64
				for i, node := range nodes {
					conn, sent := f.login(node, f.Token), time.Now().UnixMilli()
					batch := one(strings.Repeat("v", 5000), compressed(codecs[0]), sequenced(0, int32(i)))
					p := call[*kmsg.ProduceResponse](conn, produceRequest("t", batch)).Topics[0].Partitions[0]
					if wantCode(t, p.ErrorCode, nil); p.LogAppendTime < sent {
						t.Errorf("produce at %s: got the append time %d, want at least %d", node, p.LogAppendTime, sent)
					}
					spans = append(spans, [2]int64{p.LogAppendTime, time.Now().UnixMilli()})
					time.Sleep(time.Second)
				}
				for _, node := range nodes {
					records := consume(t, f.client(f.through(node), kgo.ConsumeTopics("t")), 1+len(spans))
					equal(t, "time and type of the earlier record", []any{records[0].Timestamp.UnixMilli(), records[0].Attrs.TimestampType()}, []any{int64(0), int8(0)})
					for i, r := range records[1:] {
						if at := r.Timestamp.UnixMilli(); at < spans[i][0] || at > spans[i][1] || r.Attrs.TimestampType() != 1 {
							t.Errorf("fetch offset %d at %s: got time %d of type %d, want %v of type 1", r.Offset, node, at, r.Attrs.TimestampType(), spans[i])
						}
					}
				}
			})
		})
	}
}

func TestOmittedSettingsDeleteNoRecords(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		c := f.login("n1", f.Token)
		for topic, tt := range map[string]struct{ before, request, want string }{
			"short":     {"retention.ms=1000 retention.bytes=9000000 flush.ms=1 segment.ms=1", "flush.ms=2", "retention.ms=3600000 retention.bytes=-1 flush.ms=2 segment.ms=604800000"},
			"long":      {"retention.ms=7200000", "", "retention.ms=7200000"},
			"unlimited": {"retention.ms=-1", "", "retention.ms=-1"},
			"compact":   {"cleanup.policy=compact", "retention.ms=1000", "cleanup.policy=compact felix.compaction=true"},
			"inactive":  {"cleanup.policy=compact retention.ms=1000", "cleanup.policy=delete", "retention.ms=-1"},
			"lags":      {"min.compaction.lag.ms=5000 delete.retention.ms=99000000", "", "min.compaction.lag.ms=5000 delete.retention.ms=99000000"},
			"opt-out":   {"felix.compaction=false", "cleanup.policy=compact", "felix.compaction=false retention.ms=-1"},
		} {
			wantCode(t, c.createTopic(topicWith(topic, strings.Fields(tt.before)...)), nil)
			wantCode(t, c.replaceConfigs(topic, strings.Fields(tt.request)...), nil)
			c.wantConfigs(topic, strings.Fields(tt.want)...)
		}
		wantCode(t, f.login("n1", f.Mint(grant("stream.subscribe", "long"))).replaceConfigs("long"), kerr.TopicAuthorizationFailed)
	}, retainOneHour)
}

func retainOneHour(cfg *broker.Config) { cfg.Kafka.DefaultRetention = "1h" }

func TestDefaultRetentionAppliesOnlyToNewTopics(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		c := f.login("n1", f.Token)
		c.metadata("automatic")
		f.createStream("native", 1)
		wantCode(t, c.createTopic(topicWith("created")), nil)
		wantCode(t, c.createTopic(topicWith("compact", "cleanup.policy=compact")), nil)
		for topic, want := range map[string]string{"automatic": "3600000", "created": "3600000", "native": "-1", "compact": "-1"} {
			c.wantConfigs(topic, "retention.ms="+want)
			wantCode(t, c.editConfig(topic, "retention.ms", kmsg.IncrementalAlterConfigOpDelete, ""), nil)
			c.wantConfigs(topic, "retention.ms="+want)
		}
	}, retainOneHour, autoCreate)
}

func TestAppendAndSubtract(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		const add, remove = kmsg.IncrementalAlterConfigOpAppend, kmsg.IncrementalAlterConfigOpSubtract
		c := f.login("n1", f.Token)
		wantCode(t, c.createTopic(topicWith("t")), nil)
		for _, step := range []struct {
			op                kmsg.IncrementalAlterConfigOp
			name, value, want string
			code              *kerr.Error
		}{
			{add, "cleanup.policy", "compact,delete", "delete,compact", nil},
			{remove, "cleanup.policy", "delete", "compact", nil},
			{remove, "cleanup.policy", "compact", "compact", kerr.InvalidConfig},
			{add, "leader.replication.throttled.replicas", "0:1, 0:2", "0:1,0:2", nil},
			{remove, "leader.replication.throttled.replicas", "0:1", "0:2", nil},
			{add, "retention.ms", "1000", "-1", kerr.InvalidConfig},
		} {
			wantCode(t, c.editConfig("t", step.name, step.op, step.value), step.code)
			c.wantConfigs("t", step.name+"="+step.want)
		}
	})
}

func TestChangesShortenNoRetentionBySurprise(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		const set = kmsg.IncrementalAlterConfigOpSet
		c := f.login("n1", f.Token)
		wantCode(t, c.createTopic(topicWith("long", "retention.ms=7200000", "segment.ms=1000")), nil)
		wantCode(t, c.editConfig("long", "retention.ms", kmsg.IncrementalAlterConfigOpDelete, ""), nil)
		wantCode(t, c.editConfig("long", "segment.ms", set, "soon"), nil)
		c.wantConfigs("long", "retention.ms=7200000", "segment.ms=1000")

		wantCode(t, c.createTopic(topicWith("invalid", "cleanup.policy=compact", "retention.ms=100")), nil)
		wantCode(t, c.createTopic(topicWith("stale", "cleanup.policy=compact", "retention.ms=60000")), nil)
		for _, compact := range []bool{false, true} {
			_, err := f.Node("n1").Admin().UpdateStream(t.Context(), topicName("stale"), admin.StreamChange{Retention: &admin.Retention{Compact: compact}})
			testkit.Must(t, err)
		}
		for _, topic := range []string{"invalid", "stale"} {
			wantCode(t, c.editConfig(topic, "cleanup.policy", set, "delete"), nil)
			c.wantConfigs(topic, "retention.ms=-1")
		}
	}, retainOneHour)
}
