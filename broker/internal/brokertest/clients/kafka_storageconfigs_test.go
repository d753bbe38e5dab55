package clients

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// wantConfigs checks a topic's settings against NAME=VALUE pairs.
func (c *rawConn) wantConfigs(topic string, pairs ...string) {
	c.t.Helper()
	got := map[string]string{}
	for _, config := range call[*kmsg.DescribeConfigsResponse](c, &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic},
	}}).Resources[0].Configs {
		got[config.Name] = *config.Value
	}
	for _, pair := range pairs {
		if name, want, _ := strings.Cut(pair, "="); got[name] != want {
			c.t.Errorf("describe %s of topic %s: got %q, want %q", name, topic, got[name], want)
		}
	}
}

func topicWith(topic string, pairs ...string) kmsg.CreateTopicsRequestTopic {
	out := kmsg.CreateTopicsRequestTopic{Topic: topic}
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		out.Configs = append(out.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	return out
}

func TestStorageSettingsReadBack(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	for _, brokers := range []int{1, 3} {
		t.Run(fmt.Sprint(brokers, " brokers"), func(t *testing.T) {
			simulateKafka(t, brokers, func(t *testing.T, f *kafkaFixture) {
				c := f.login("n1", f.Token)
				set := []string{"cleanup.policy=compact,delete", "retention.ms=60000", "min.compaction.lag.ms=5", "max.compaction.lag.ms=1000", "delete.retention.ms=0", "compression.type=zstd"}
				wantCode(t, c.createTopic(topicWith("t", set...)), nil)
				wantCode(t, c.growTopic("t", 2), nil)
				c.wantConfigs("t", "felix.compaction=true")
				c.wantConfigs("t", set...)
				for name, invalid := range map[string]string{
					"min.compaction.lag.ms": "1001", "max.compaction.lag.ms": "0", "delete.retention.ms": "-1", "compression.type": "zip", "felix.compaction": "on",
				} {
					wantCode(t, c.setConfig("t", name, invalid), kerr.InvalidConfig)
				}
				for name, value := range map[string]string{
					"min.compaction.lag.ms": "0", "max.compaction.lag.ms": "9223372036854775807", "delete.retention.ms": "86400000", "compression.type": "producer", "cleanup.policy": "delete",
				} {
					wantCode(t, c.setConfig("t", name, value), nil)
					c.wantConfigs("t", name+"="+value)
				}
				wantCode(t, c.setConfig("t", "felix.compaction", "true"), kerr.InvalidConfig)
				c.wantConfigs("t", "felix.compaction=false")
				wantCode(t, c.setConfig("t", "cleanup.policy", "compact"), nil)
				c.wantConfigs("t", "felix.compaction=true", "cleanup.policy=compact")
			})
		})
	}
}

func TestUpgradedDeploymentCompactsOnlyOnRequest(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		f := &kafkaFixture{t: t, Cluster: simcluster.New(t, testkit.Seed(t))}
		n := f.AddStandalone("n1", withKafka)
		testkit.Must(t, vfs.MkdirAllSync(n.Disk(), simcluster.DataDir, 0o750))
		testkit.Must(t, vfs.WriteFileAtomic(n.Disk(), simcluster.DataDir+"/unfinalized", nil, 0o640))
		n.Start()
		c := f.login("n1", f.Token)
		wantCode(t, c.createTopic(topicWith("old", "cleanup.policy=compact,delete", "compression.type=zstd", "delete.retention.ms=1")), nil)
		_, err := n.Admin().Finalize(t.Context(), "")
		testkit.Must(t, err)
		for topic, setting := range map[string]*bool{"default": nil, "enabled": new(true)} {
			n.Stop()
			n.Config.Kafka.Compaction = setting
			n.Start()
			c = f.login("n1", f.Token)
			wantCode(t, c.createTopic(topicWith(topic, "cleanup.policy=compact")), nil)
			c.wantConfigs(topic, fmt.Sprint("felix.compaction=", setting != nil))
			wantCode(t, c.setConfig("old", "cleanup.policy", "compact,delete"), nil)
			c.wantConfigs("old", "felix.compaction=false")
		}
	})
}

func TestCompactTopicsKeepAllRecordsUntilTheyOptIn(t *testing.T) {
	for setting, want := range map[bool]string{false: "felix.compaction=false", true: "felix.compaction=true"} {
		t.Run(want, func(t *testing.T) {
			simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
				c := f.login("n1", f.Token)
				wantCode(t, c.createTopic(topicWith("new", "cleanup.policy=compact")), nil)
				c.wantConfigs("new", want, "cleanup.policy=compact")

				f.createStream("old", 1, func(s *admin.StreamSpec) { s.Retention.Compact = true })
				wantCode(t, c.setConfig("old", "cleanup.policy", "compact"), nil)
				wantCode(t, c.setConfig("old", "max.compaction.lag.ms", "1000"), nil)
				c.wantConfigs("old", "felix.compaction=false")
				wantCode(t, c.setConfig("old", "felix.compaction", "true"), nil)
				wantCode(t, c.setConfig("old", "cleanup.policy", "compact"), nil)
				c.wantConfigs("old", "felix.compaction=true")
			}, func(cfg *broker.Config) { cfg.Kafka.Compaction = &setting })
		})
	}
}

func TestPolicyDoesNotOverrideOptOut(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		c := f.login("n1", f.Token)
		wantCode(t, c.createTopic(topicWith("created", "cleanup.policy=compact,delete", "felix.compaction=false")), nil)
		wantCode(t, c.createTopic(topicWith("altered", "cleanup.policy=compact,delete")), nil)
		wantCode(t, c.setConfig("altered", "felix.compaction", "false"), nil)
		for _, topic := range []string{"created", "altered"} {
			for _, policy := range []string{"compact,delete", "delete", "compact"} {
				wantCode(t, c.setConfig(topic, "cleanup.policy", policy), nil)
				c.wantConfigs(topic, "felix.compaction=false")
			}
			wantCode(t, c.setConfig(topic, "felix.compaction", "true"), nil)
			c.wantConfigs(topic, "felix.compaction=true")
		}
	})
}
