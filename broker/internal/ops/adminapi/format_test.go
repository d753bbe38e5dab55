package adminapi

import (
	"encoding/json"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/base/compaction"
)

func TestGoldenCompactionCalls(t *testing.T) {
	name := admin.Name{Tenant: "t", Namespace: "n", Stream: "s"}
	const shard = `"name":{"tenant":"t","namespace":"n","stream":"s"},"incarnation":"i","shard":1`
	for golden, message := range map[string]any{
		`{"op":"read",` + shard + `,"offset":2,"stored":true,"hold_tombstones":true,"attached":true}`: logRequest{
			Op: opRead, Name: name, Incarnation: "i", Shard: 1, Offset: 2, Stored: true, HoldTombstones: true, Attached: true,
		},
		`{"oldest":1,"next":9,"compaction":{"point":8,"cleaned":7,"purged":6,"bytes":5}}`: logResponse{
			Oldest: 1, Next: 9, Compaction: logCompaction{Point: 8, Cleaned: 7, Purged: 6, LogBytes: 5},
		},
		`{"op":"follow",` + shard + `,"max_bytes":1,"wait_ms":2,"wait_for":3,"mirror_epoch":4,"source":{"point":5,"cleaned":0,"purged":0,"bytes":0},"bounds":{"oldest":6}}`: logRequest{
			Op: opFollow, Name: name, Incarnation: "i", Shard: 1, MaxBytes: 1, WaitMS: 2, WaitFor: 3, RoleEpoch: 4, Source: logCompaction{Point: 5}, Bounds: admin.LogBounds{Oldest: 6},
		},
		`{"oldest":0,"next":0,"shards":1,"sealed_epoch":2,"bounds":{"oldest":3}}`: logResponse{
			Shards: 1, SealedEpoch: 2, Bounds: admin.LogBounds{Oldest: 3},
		},
		`"shard.values.v1"`: methodValues,
		`{"op":"",` + shard + `,"offset":2,"keys":["aw=="],"until":3}`: valuesRequest{
			logRequest{Name: name, Incarnation: "i", Shard: 1, Offset: 2}, [][]byte{[]byte("k")}, 3, nil,
		},
		`{"op":"",` + shard + `,"keys":null,"survey":{"shards":2,"routing":"modulo"}}`: valuesRequest{
			logRequest: logRequest{Name: name, Incarnation: "i", Shard: 1}, Survey: &hashLayout{Shards: 2},
		},
		`"shard.sample.v1"`: methodSample,
		`{"op":"",` + shard + `,"shards":2,"routing":"modulo"}`: sampleRequest{
			logRequest{Name: name, Incarnation: "i", Shard: 1}, hashLayout{Shards: 2},
		},
		`{"values":[{"key":1,"offset":2,"time_us":3,"producer_time":true}],"next":4,"end":5,"facts":1024}`: valuesResponse{
			[]compaction.Value{{Key: 1, Offset: 2, TimeMicros: 3, HasProducerTime: true}}, 4, 5, 1024,
		},
		`"shard.role.v1"`: methodRole,
		`{"op":"",` + shard + `,"offset":2,"mirror_epoch":3,"step":"open"}`: roleRequest{
			logRequest{Name: name, Incarnation: "i", Shard: 1, Offset: 2, RoleEpoch: 3}, roleOpen,
		},
		`"shard.livekey.v1"`:                      methodLiveKey,
		`{"op":"",` + shard + `,"keys":["aw=="]}`: liveKeyRequest{logRequest{Name: name, Incarnation: "i", Shard: 1}, [][]byte{[]byte("k")}},
		`{"found":true,"key":"aw=="}`:             liveKeyResponse{Found: true, Key: []byte("k")},
	} {
		if got, err := json.Marshal(message); err != nil || string(got) != golden {
			t.Errorf("encode %T: got %s and %v, want %s", message, got, err, golden)
		}
	}
}

func TestGoldenGroupNames(t *testing.T) {
	const want = `{"groups.v1.names":[{"groups":["a"],"kafka":["b"]},{},null]}`
	got, err := json.Marshal(map[string][]*groupNames{methodGroupNames: {{Groups: []string{"a"}, Kafka: []string{"b"}}, {}, nil}})
	if err != nil || string(got) != want {
		t.Errorf("encode the reports: got %s and %v, want %s", got, err, want)
	}
}
