package adminapi

import (
	"encoding/json"
	"testing"

	"felix.dev/felix/broker/admin"
)

func TestGoldenCompactionCalls(t *testing.T) {
	name := admin.Name{Tenant: "t", Namespace: "n", Stream: "s"}
	const shard = `"name":{"tenant":"t","namespace":"n","stream":"s"},"incarnation":"i","shard":1`
	for golden, message := range map[string]any{
		`{"op":"read",` + shard + `,"offset":2,"stored":true,"hold_tombstones":true}`: logRequest{
			Op: opRead, Name: name, Incarnation: "i", Shard: 1, Offset: 2, Stored: true, HoldTombstones: true,
		},
		`{"oldest":1,"next":9,"compaction":{"point":8,"cleaned":7,"purged":6,"bytes":5}}`: logResponse{
			Oldest: 1, Next: 9, Compaction: logCompaction{Point: 8, Cleaned: 7, Purged: 6, LogBytes: 5},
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
