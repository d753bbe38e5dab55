package clients

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
)

func (c *rawConn) createTopic(topic kmsg.CreateTopicsRequestTopic) int16 {
	c.t.Helper()
	topic.NumPartitions, topic.ReplicationFactor = cmp.Or(topic.NumPartitions, -1), cmp.Or(topic.ReplicationFactor, -1)
	return call[*kmsg.CreateTopicsResponse](c, &kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{topic}}).Topics[0].ErrorCode
}

func (c *rawConn) deleteTopic(topic string) int16 {
	c.t.Helper()
	return call[*kmsg.DeleteTopicsResponse](c, &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{topic}}).Topics[0].ErrorCode
}

func (c *rawConn) growTopic(topic string, count int32) int16 {
	c.t.Helper()
	req := &kmsg.CreatePartitionsRequest{Version: 3, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: topic, Count: count}}}
	return call[*kmsg.CreatePartitionsResponse](c, req).Topics[0].ErrorCode
}

func (c *rawConn) setConfig(topic, name, value string) int16 {
	c.t.Helper()
	return c.editConfig(topic, name, kmsg.IncrementalAlterConfigOpSet, value)
}

// retention returns the values of cleanup.policy, retention.ms and retention.bytes.
func (c *rawConn) retention(topic string) (values []string) {
	c.t.Helper()
	r := call[*kmsg.DescribeConfigsResponse](c, &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{"cleanup.policy", "retention.ms", "retention.bytes"},
	}}}).Resources[0]
	wantCode(c.t, r.ErrorCode, nil)
	for _, config := range r.Configs {
		values = append(values, *config.Value)
	}
	return values
}

func TestTopicLifecycle(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		a, b := f.login("n2", f.Token), f.login("n3", f.Token)
		topic := kmsg.CreateTopicsRequestTopic{Topic: "t", NumPartitions: 2, ReplicationFactor: 3, Configs: []kmsg.CreateTopicsRequestTopicConfig{
			{Name: "retention.bytes", Value: new("100000000")}, {Name: "segment.bytes", Value: new("1000000")},
		}}
		created := call[*kmsg.CreateTopicsResponse](a, &kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{topic}}).Topics[0]
		wantCode(t, created.ErrorCode, nil)
		equal(t, "replication factor", created.ReplicationFactor, 3)
		wantCode(t, b.createTopic(topic), kerr.TopicAlreadyExists)
		wantCode(t, b.setConfig("t", "retention.ms", "3600000"), nil)
		wantCode(t, a.growTopic("t", 3), nil)
		wantCode(t, b.growTopic("t", 3), kerr.InvalidPartitions)
		equal(t, "settings", b.retention("t"), []string{"delete", "3600000", "100000000"})
		st, err := f.Node("n1").Admin().Stream(t.Context(), topicName("t"))
		testkit.Must(t, err)
		equal(t, "stream", []any{st.Spec.Durability, st.Spec.Shards, st.Spec.Retention},
			[]any{"Quorum", uint32(3), admin.Retention{MaxBytes: 300000000, MaxAge: admin.Duration(time.Hour), OnFull: st.Spec.Retention.OnFull}})

		wantCode(t, a.setConfig("t", "cleanup.policy", "compact"), nil)
		equal(t, "settings", b.retention("t"), []string{"compact", "-1", "-1"})
		wantCode(t, a.setConfig("t", "cleanup.policy", "delete"), nil)
		equal(t, "settings", b.retention("t"), []string{"delete", "-1", "-1"})

		testkit.Must(t, f.client().ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("old")}).FirstErr())
		consume(t, f.client(kgo.ConsumeTopics("t")), 1)
		wantCode(t, a.deleteTopic("t"), nil)
		wantCode(t, b.deleteTopic("t"), kerr.UnknownTopicOrPartition)
		testkit.Must(t, f.client(kgo.AllowAutoTopicCreation()).ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("new")}).FirstErr())
		equal(t, "first record of the recreated topic", string(consume(t, f.client(kgo.ConsumeTopics("t")), 1)[0].Value), "new")
	}, autoCreate)
}

func TestInvalidTopicChangesAreRefused(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		c := f.login("n1", f.Token)
		wantCode(t, c.createTopic(kmsg.CreateTopicsRequestTopic{Topic: "cache~t"}), kerr.InvalidTopicException)
		wantCode(t, c.createTopic(kmsg.CreateTopicsRequestTopic{Topic: "t", NumPartitions: 257}), kerr.InvalidPartitions)
		wantCode(t, c.createTopic(kmsg.CreateTopicsRequestTopic{Topic: "t", ReplicationFactor: 3}), kerr.InvalidReplicationFactor)
		for _, config := range [][2]string{{"retention.ms", "soon"}, {"retention.ms", "-5"}, {"cleanup.policy", "none"}, {"message.timestamp.type", "WallTime"}, {"typo", "1"}} {
			wantCode(t, c.createTopic(kmsg.CreateTopicsRequestTopic{Topic: "t", Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: config[0], Value: &config[1]}}}), kerr.InvalidConfig)
		}
		dryRun := &kmsg.CreateTopicsRequest{Version: 7, ValidateOnly: true, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: 1, ReplicationFactor: 1}}}
		wantCode(t, call[*kmsg.CreateTopicsResponse](c, dryRun).Topics[0].ErrorCode, nil)
		twice := &kmsg.CreateTopicsRequest{Version: 7, Topics: append(dryRun.Topics, dryRun.Topics...)}
		wantCode(t, call[*kmsg.CreateTopicsResponse](c, twice).Topics[0].ErrorCode, kerr.InvalidRequest)
		wantCode(t, c.metadata("t").Topics[0].ErrorCode, kerr.UnknownTopicOrPartition)

		f.createStream("managed", 1, func(s *admin.StreamSpec) { s.Owner = admin.Owner{Namespace: "apps", Name: "managed", UID: "1"} })
		wantCode(t, c.growTopic("managed", 2), kerr.PolicyViolation)
		wantCode(t, c.setConfig("managed", "retention.ms", "60000"), kerr.PolicyViolation)
		wantCode(t, c.deleteTopic("managed"), kerr.PolicyViolation)
		equal(t, "settings", c.retention("managed"), []string{"delete", "-1", "-1"})

		f.AddRelay("relay", f.Nodes(), withKafka).Start()
		wantCode(t, f.login("relay", f.Token).deleteTopic("managed"), kerr.PolicyViolation)
	})
}

func TestLimitsThatWouldNotApplyAreRefused(t *testing.T) {
	testkit.Raced(t)
	simulateUnfinalized(t, func(t *testing.T, f *kafkaFixture) {
		c := f.login("n1", f.Token)
		create := func(maxBytes string) int16 {
			return c.createTopic(kmsg.CreateTopicsRequestTopic{Topic: "t", Configs: []kmsg.CreateTopicsRequestTopicConfig{
				{Name: "cleanup.policy", Value: new("compact")}, {Name: "retention.ms", Value: new("5000")}, {Name: "max.message.bytes", Value: &maxBytes},
			}})
		}
		wantCode(t, create("2001"), nil)
		wantCode(t, c.setConfig("t", "max.message.bytes", "2001"), kerr.InvalidConfig)
		wantCode(t, c.deleteTopic("t"), nil)
		wantCode(t, create("large"), kerr.InvalidConfig)
		wantCode(t, create("1000"), nil)
		for name, effective := range map[string]string{"retention.ms": "-1", "retention.bytes": "-1", "max.message.bytes": "2000"} {
			wantCode(t, c.setConfig("t", name, "1500"), kerr.InvalidConfig)
			wantCode(t, c.setConfig("t", name, effective), nil)
		}
	}, func(cfg *broker.Config) { cfg.Limits.MaxBatchBytes = 2000 })
}

func TestFullStreamAsksProducersToRetry(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 1, func(s *admin.StreamSpec) { s.Retention = admin.Retention{MaxBytes: 128 << 10, OnFull: "RejectNew"} })
		c, code := f.login("n1", f.Token), int16(0)
		for i := 0; i < 10 && code == 0; i++ {
			code = call[*kmsg.ProduceResponse](c, produceRequest("t", one(string(make([]byte, 50<<10))))).Topics[0].Partitions[0].ErrorCode
		}
		wantCode(t, code, kerr.NotEnoughReplicas)
	})
}

func TestDescribedSettingsCreateACopy(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		c, topic := f.login("n1", f.Token), kmsg.CreateTopicsRequestTopic{Topic: "copy"}
		f.createStream("t", 1, func(s *admin.StreamSpec) { s.Retention.MaxAge = admin.Duration(time.Hour) })
		for _, config := range call[*kmsg.DescribeConfigsResponse](c, &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t"},
		}}).Resources[0].Configs {
			topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: config.Name, Value: config.Value})
			wantCode(t, c.setConfig("t", config.Name, *config.Value), nil)
		}
		wantCode(t, c.createTopic(topic), nil)
		equal(t, "settings", c.retention("copy"), []string{"delete", "3600000", "-1"})
	})
}

func TestUnknownSettingsAndUnsupportedValuesHaveDifferentMessages(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		c := f.login("n1", f.Token)
		for name, want := range map[string]string{"typo": "is unknown", "message.timestamp.type": "only CreateTime", "felix.durability": "only Durable"} {
			got := call[*kmsg.CreateTopicsResponse](c, &kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{
				{Topic: "t", NumPartitions: 1, ReplicationFactor: 1, Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: name, Value: new("Memory")}}},
			}}).Topics[0]
			if wantCode(t, got.ErrorCode, kerr.InvalidConfig); !strings.Contains(*got.ErrorMessage, want) {
				t.Errorf("%s: message %q", name, *got.ErrorMessage)
			}
		}
	})
}

func TestLowRetentionIsRoundedUp(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		c := f.login("n1", f.Token)
		wantCode(t, c.createTopic(topicWith("t", "retention.ms=100", "retention.bytes=0")), nil)
		c.wantConfigs("t", "retention.ms=1000", "retention.bytes=1")
		for _, tc := range [][2]string{{"1001", "1001"}, {"0", "1000"}, {"-1", "-1"}} {
			wantCode(t, c.setConfig("t", "retention.ms", tc[0]), nil)
			c.wantConfigs("t", "retention.ms="+tc[1])
		}
	})
}

func TestInternalTopicsAreNotCreatedAutomatically(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		c := f.login("n1", f.Token)
		for _, topic := range c.metadata("__consumer_offsets", "__transaction_state", "__share_group_state").Topics {
			wantCode(t, topic.ErrorCode, kerr.UnknownTopicOrPartition)
		}
		c.metadata("__debezium-heartbeat.db")
		equal(t, "topics", topicsOf(c.metadata()), []string{"__debezium-heartbeat.db"})
	}, autoCreate)
}

// Micronaut reports DOWN if these settings are missing or exceed the number of brokers.
func TestBrokerSettingsSatisfyHealthChecks(t *testing.T) {
	for name, tc := range map[string]struct {
		brokers         int
		advertise, want string
	}{"standalone": {1, "", "1 1"}, "cluster": {3, "", "3 2"}, "load balancer": {3, "localhost:9092", "1 1"}} {
		t.Run(name, func(t *testing.T) {
			simulateKafka(t, tc.brokers, func(t *testing.T, f *kafkaFixture) {
				if f.createStream("t", 1); tc.brokers > 1 {
					f.AwaitInSync()
				}
				var got []string
				for _, config := range call[*kmsg.DescribeConfigsResponse](f.login("n1", f.Token), &kmsg.DescribeConfigsRequest{Version: 1, Resources: []kmsg.DescribeConfigsRequestResource{
					{ResourceType: kmsg.ConfigResourceTypeBroker, ConfigNames: []string{"default.replication.factor", "min.insync.replicas"}},
				}}).Resources[0].Configs {
					got = append(got, *config.Value)
				}
				equal(t, "replication factor and minimum of in-sync replicas", strings.Join(got, " "), tc.want)
			}, func(cfg *broker.Config) { cfg.Kafka.Advertise = cmp.Or(tc.advertise, cfg.Kafka.Advertise) })
		})
	}
}
