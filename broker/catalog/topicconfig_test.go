package catalog

import (
	"testing"

	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/internal/testkit"
)

func TestTopicConfigRequiresVersion8(t *testing.T) {
	spec := StreamSpec{Name: name("s"), TopicConfig: "segment.ms=1"}.Normalized()
	commands := []Command{
		ImportStreams{Entries: []Entry{*(&Entry{Spec: spec, Incarnation: incarnation(1), CreatedAt: epoch}).withShards(1)}},
		CreateStream{Spec: spec, Incarnation: incarnation(1)},
		UpdateStream{Name: name("s"), Change: Change{TopicConfig: "flush.ms=1;segment.ms"}},
	}
	golden(t, "testdata/commands-v8-topicconfig.jsonl", 8, commands)
	for _, cmd := range commands {
		if got := Requires(cmd); got != capability.TopicConfig {
			t.Errorf("Requires(%+v): got %s, want %s", cmd, got, capability.TopicConfig)
		}
	}
}

func TestTopicConfigSurvivesOtherChanges(t *testing.T) {
	cfg := testConfig(t)
	c := sample(t, cfg)
	testkit.Must(t, c.FinalizeNew(8))
	_, _, err := c.Create(StreamSpec{Name: name("topic"), TopicConfig: "flush.ms=1;segment.ms=2"}, "")
	testkit.Must(t, err)
	for _, change := range []Change{{TopicConfig: "flush.ms;preallocate=true"}, {Shards: new(uint32(2)), Retention: &Retention{}}} {
		_, err = c.Update(name("topic"), change)
		testkit.Must(t, err)
	}
	const want = "preallocate=true;segment.ms=2"
	if e, _, err := c.Create(StreamSpec{Name: name("topic"), Shards: 2}, ""); err != nil || e.Spec.TopicConfig != want {
		t.Errorf("create the stream again without topic settings: got %q, %v; want %q", e.Spec.TopicConfig, err, want)
	}
	goldenFile(t, "testdata/catalog-v9-topicconfig.json", cfg, c)
}
