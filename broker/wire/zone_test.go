package wire

import (
	"bytes"
	"reflect"
	"testing"
)

func TestZoneExtensionGolden(t *testing.T) {
	for golden, m := range map[string]Message{
		`{"type":"subscribe","tenant_id":"t","namespace":"n","stream":"s","zone":"a","spread":true,"follower":true}`: &Subscribe{
			TenantID: "t", Namespace: "n", Stream: "s", Zone: "a", Spread: true, Follower: true,
		},
		`{"type":"not_leader","node_id":"n2","addr":"b:1","generation":7,"follower":true}`: &NotLeader{
			NodeID: "n2", Addr: "b:1", Generation: 7, Follower: true,
		},
		`{"type":"subscribed","subscription_id":1,"out_of_zone":true}`: &Subscribed{SubscriptionID: 1, OutOfZone: true},
	} {
		if got := AppendMessage(nil, m); !bytes.HasSuffix(got, []byte(golden)) {
			t.Errorf("encode: got %q, want the payload %s", got, golden)
		}
		if got, err := DecodeMessage([]byte(golden)); err != nil || !reflect.DeepEqual(got, m) {
			t.Errorf("decode %s: got %+v and error %v, want %+v", golden, got, err, m)
		}
	}
}
