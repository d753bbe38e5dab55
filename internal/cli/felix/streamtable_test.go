package felix

import (
	"bytes"
	"strings"
	"testing"

	"felix.dev/felix/broker/admin"
)

func TestDescribeShowsShardPlacement(t *testing.T) {
	spec := admin.StreamSpec{Name: admin.Name{Tenant: "t", Namespace: "n", Stream: "s"}, Durability: "Quorum", Routing: "modulo"}
	for _, tc := range []struct {
		name          string
		durability    string
		shard         admin.Shard
		want, without []string
	}{
		{"alone", "Durable", admin.Shard{}, []string{"fsync"}, []string{"GROUP", "LEADER", "OWNER"}},
		{"in a group", "Quorum", admin.Shard{Group: 3, Leader: "felix-1"}, []string{"GROUP", "LEADER", "felix-1"}, []string{"OWNER", "fsync"}},
		{"no leader", "Quorum", admin.Shard{Group: 3, NextOffset: 7}, []string{"GROUP", "Raft group 3 has no leader"}, []string{"OWNER", "LEADER"}},
		{"with state", "Durable", admin.Shard{StateBytes: map[string]int64{"groups": 200, "message_ids": 900}}, []string{"message IDs 900 B, groups 200 B"}, nil},
		{"owned", "Durable", admin.Shard{Owner: "felix-2"}, []string{"OWNER", "felix-2"}, []string{"GROUP", "LEADER", "moving"}},
		{"moving", "Memory", admin.Shard{Owner: "felix-2", Moving: "felix-0"}, []string{"felix-2, moving to felix-0"}, []string{"GROUP", "fsync"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var out bytes.Buffer
			s := admin.Stream{Spec: spec, Shards: []admin.Shard{tc.shard}}
			s.Spec.Durability = tc.durability
			if err := describeStream(&out, s); err != nil {
				t.Fatal(err)
			}
			for _, part := range tc.want {
				if !strings.Contains(out.String(), part) {
					t.Errorf("%q is not in\n%s", part, out.String())
				}
			}
			for _, part := range tc.without {
				if strings.Contains(out.String(), part) {
					t.Errorf("%q is in\n%s", part, out.String())
				}
			}
		})
	}
}

func TestTablesDoNotShowUnreportedShardsAsEmpty(t *testing.T) {
	healthy := admin.Shard{NextOffset: 7, LogBytes: 70, Keys: 3, CacheBytes: 30}
	unreported := admin.Shard{Shard: 1, Error: "down"}
	diskFull := admin.Shard{NextOffset: 7, LogBytes: 70, Keys: 3, CacheBytes: 30, Error: "disk full"}
	followerFault := admin.Shard{Error: "disk full", Reason: admin.ReasonFollowerFault}
	for _, tc := range []struct {
		name                  string
		shards                []admin.Shard
		list, describe, cache string
	}{
		{"empty", []admin.Shard{{}}, "Durable 1 0 0 B ", " 0 0 0 0 0 B 0 B 0", "Durable 1 0 0 B "},
		{"unreported", []admin.Shard{unreported}, "Durable 1 unknown unknown ", " 1 - - unknown unknown unknown 0 down", "Durable 1 unknown unknown "},
		{"partly reported", []admin.Shard{healthy, unreported}, "Durable 2 7+ 70 B+ ", " 0 0 7 7 70 B 0 B 0", "Durable 2 3+ 30 B+ "},
		{"reported with an error", []admin.Shard{diskFull}, "Durable 1 7 70 B ", " 0 0 7 7 70 B 0 B 0", "Durable 1 3 30 B "},
		{"empty with a faulty follower", []admin.Shard{followerFault}, "Durable 1 0 0 B ", " 0 0 0 0 0 B 0 B 0", "Durable 1 0 0 B "},
	} {
		t.Run(tc.name, func(t *testing.T) {
			check := func(command, out, want string) {
				t.Helper()
				if got := strings.Join(strings.Fields(out), " "); !strings.Contains(got, want) {
					t.Errorf("%s: got %q, want %q in it", command, got, want)
				}
			}
			s := admin.Stream{Spec: admin.StreamSpec{Durability: "Durable"}, Shards: tc.shards}
			check("stream list", streamTable(tenantScope{}, []admin.Stream{s}).String(), tc.list)
			var described bytes.Buffer
			if err := describeStream(&described, s); err != nil {
				t.Fatalf("stream describe: got %v, want no error", err)
			}
			check("stream describe", described.String(), tc.describe)
			c := admin.Cache{Spec: admin.CacheSpec{Durability: "Durable"}, Shards: tc.shards}
			check("cache list", cacheTable(tenantScope{}, c).String(), tc.cache)
		})
	}
}

func TestCompressedSizesDoNotShowUnreportedShardsAsEmpty(t *testing.T) {
	healthy, unreported := admin.Shard{NextOffset: 7, LogBytes: 70, ExpandedBytes: 90}, admin.Shard{Shard: 1, Error: "down"}
	for want, shards := range map[string][]admin.Shard{
		"70 B stored, 90 B expanded":       {healthy},
		"70 B+ stored, 90 B+ expanded":     {healthy, unreported},
		"unknown stored, unknown expanded": {unreported},
	} {
		var got bytes.Buffer
		err := describeStream(&got, admin.Stream{Spec: admin.StreamSpec{StorageCompression: "zstd"}, Shards: shards})
		if err != nil || !strings.Contains(got.String(), want) {
			t.Errorf("stream describe: got %q and error %v, want %q in it", got.String(), err, want)
		}
	}
}
