package felix

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
)

func TestCompactionUpdateIsConditional(t *testing.T) {
	before := admin.Compaction{Enabled: true}
	for flag, want := range map[string]*admin.Compaction{
		"--compaction-min-lag=1h": {Enabled: true, MinLag: admin.Duration(time.Hour)},
		"--compaction=false":      {OptOut: true},
	} {
		cmd := &cobra.Command{}
		s := newStreamFlags(cmd, false)
		testkit.Must(t, cmd.ParseFlags([]string{flag}))
		got := s.updateRequest(admin.StreamSpec{Compaction: before})
		if diff := cmp.Diff(got, admin.StreamChange{Compaction: want, If: admin.StreamCondition{Compaction: &before}}); diff != "" {
			t.Errorf("update with %s (-got +want):\n%s", flag, diff)
		}
	}
}

func TestFetchCompressionFlag(t *testing.T) {
	var o kafkaOptions
	cmd, cfg := &cobra.Command{}, broker.Config{Kafka: &broker.Kafka{FetchCompression: "always"}}
	o.register(cmd)
	testkit.Must(t, cmd.ParseFlags([]string{"--kafka-fetch-compression=never"}))
	if err := o.apply(&cfg); err != nil || cfg.Kafka.FetchCompression != "never" {
		t.Errorf("apply the flag: got %q, %v; want never", cfg.Kafka.FetchCompression, err)
	}
}

func TestCreateWarnsIfCompactionStaysOff(t *testing.T) {
	for flag, want := range map[string]int{"--compact": 1, "--tombstone-lifetime=1h": 1, "--compaction": 0, "--shards=2": 0} {
		cmd := &cobra.Command{}
		s := newStreamFlags(cmd, true)
		testkit.Must(t, cmd.ParseFlags([]string{flag}))
		if got := s.storage.warnings(new(s.spec(admin.Name{}))); len(got) != want {
			t.Errorf("create with %s: got warnings %q, want %d", flag, got, want)
		}
	}
}

func TestDescribeInterruptedCompaction(t *testing.T) {
	for state, want := range map[string]string{"idle": "failing at 0, 0 B pending, 0 B freed (cause)", "paused": "paused at 0, 0 B pending (cause)"} {
		if got := describeCleaning(admin.ShardCompaction{State: state, Detail: "cause"}); got != want {
			t.Errorf("describe state %s: got %q, want %q", state, got, want)
		}
	}
}

func TestCompactionFalseOptsOutAlthoughCompactionIsOff(t *testing.T) {
	cmd, want := &cobra.Command{}, admin.Compaction{OptOut: true}
	s := newStreamFlags(cmd, true)
	testkit.Must(t, cmd.ParseFlags([]string{"--compaction=false"}))
	if got := s.spec(admin.Name{}).Compaction; got != want {
		t.Errorf("create: got %+v, want %+v", got, want)
	}
	if got := s.updateRequest(admin.StreamSpec{}).Compaction; got == nil || *got != want {
		t.Errorf("update: got %+v, want %+v", got, want)
	}
}
