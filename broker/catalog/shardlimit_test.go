package catalog

import (
	"errors"
	"testing"
)

func TestCommandsWithAShardLimitHaveVersion8(t *testing.T) {
	spec := StreamSpec{Name: name("s"), Shards: 2, Retention: Retention{MaxBytes: 800}, ShardBytes: 700}.Normalized()
	entry := Entry{Spec: spec, Incarnation: incarnation(1), CreatedAt: epoch}
	wantRetentionCommands(t, golden(t, "testdata/commands-v8.jsonl", 8, []Command{
		ImportStreams{Entries: []Entry{*entry.withShards(2)}},
		CreateStream{Spec: spec, Incarnation: incarnation(1), Places: []ShardPlace{{Group: 1}, {Group: 1}}},
		UpdateStream{Name: spec.Name, Change: Change{ShardLimit: &ShardLimit{Bytes: 600, Basis: spec}}},
	}))
}

func TestShardLimitFromOutdatedSettingsIsRejected(t *testing.T) {
	c := open(t, testConfig(t))
	e, _, err := c.Create(StreamSpec{Name: name("s"), Shards: 2, Retention: Retention{MaxBytes: 800}}, "")
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		bytes int64
		want  error
	}{{700, nil}, {700, nil}, {600, ErrConflict}} {
		if _, err := c.Update(e.Spec.Name, Change{ShardLimit: &ShardLimit{Bytes: step.bytes, Basis: e.Spec}}); !errors.Is(err, step.want) {
			t.Fatalf("set a limit of %d bytes: got %v, want %v", step.bytes, err, step.want)
		}
	}
	if _, created, err := c.Create(e.Spec, ""); err != nil || created {
		t.Errorf("repeat the creation: got created %t and %v, want the existing stream", created, err)
	}
}
