package transfer

import (
	"encoding/json"
	"testing"
)

// Brokers of different releases exchange these bytes.
func TestGoldenStatus(t *testing.T) {
	for want, newest := range map[string]int64{
		`["shard.status",{"log_bytes":1,"state_bytes":2,"appended":3}]`:                                  0,
		`["shard.status",{"log_bytes":1,"state_bytes":2,"appended":3,"newest_micros":1700000000000001}]`: 1700000000000001,
	} {
		got, err := json.Marshal([]any{methodStatus, statusResponse{LogBytes: 1, StateBytes: 2, Appended: 3, NewestMicros: newest}})
		if err != nil || string(got) != want {
			t.Errorf("encode the status: got %s and %v, want %s", got, err, want)
		}
	}
}
