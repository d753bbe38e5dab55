package followers

import (
	"encoding/json"
	"testing"
)

func checkGolden[Request, Response any](t *testing.T, m method[Request, Response], request Request, response Response, want string) {
	t.Helper()
	if got, err := json.Marshal([]any{m, request, response}); err != nil || string(got) != want {
		t.Errorf("encode %s: got %s and error %v, want %s", m, got, err, want)
	}
}

// Brokers of different releases exchange these bytes.
func TestPeerCallsGolden(t *testing.T) {
	checkGolden(t, methodCheck, 3, true, `["reads.check",3,true]`)
	checkGolden(t, methodIndex, 3, 1<<60+1, `["reads.index",3,1152921504606846977]`)
	checkGolden(t, methodLoad, ShardID{3, "ab", 1}, 70, `["reads.load",{"group":3,"stream":"ab","shard":1},70]`)
	checkGolden(t, methodCommits, []uint32{3, 4}, map[uint32]uint64{3: 17}, `["reads.commits",[3,4],{"3":17}]`)
	checkGolden(t, methodCount, []ShardID{{3, "ab", 1}, {4, "cd", 0}}, []int{70, notServing},
		`["reads.count",[{"group":3,"stream":"ab","shard":1},{"group":4,"stream":"cd","shard":0}],[70,-1]]`)
}
