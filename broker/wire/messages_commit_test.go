package wire

import "testing"

var ledger = StreamRef{TenantID: "t", Namespace: "n", Stream: "ledger"}

var _ = examples(
	&Commit{
		StreamRef: ledger, EntityKey: []byte("e"), Event: []byte("x"), ExpectedOffset: new(uint64(0)), Shard: new(uint32(0)),
		Changes: []StateChange{{Op: StatePut, Key: "k", Value: []byte{}}, {Op: StateDelete, Key: "j"}},
	},
	&CommitIf{
		Commit:     Commit{StreamRef: ledger, EntityKey: []byte("e"), Event: []byte("x")},
		Conditions: []StateCondition{{Key: "k", Version: new(uint64(0))}, {Key: "j", Absent: true}},
		Key:        []byte{}, Headers: Headers(nil).Append("h", []byte("v")),
	},
	&CommitConflict{Key: "k", Version: new(uint64(0))},
	&CommitOK{RequestID: 1, Offset: bigID},
	&StateGet{StreamRef: ledger, EntityKey: []byte("e"), Key: "k"},
	&StateValue{Value: []byte{}, Version: new(uint64(0)), AsOf: new(uint64(0))},
	&PublishIf{StreamRef: ledger, Records: RecordsOf([]byte("x")), Key: []byte{}, ExpectedOffset: 3},
	&TrimBefore{StreamRef: ledger, Before: 1, ExpectedOffset: 2, Headers: []byte("h")},
	&TrimOK{Offset: new(uint64(2)), Oldest: 1},
	&ShardInspect{TenantID: "t", Namespace: "n", Name: "s", Kind: OwnersOfStream},
	&ShardInspectInfo{View: ShardView{Tail: new(uint64(0)), Assignment: &ShardAssignment{Replicas: []string{}}}},
	&SubscriptionsList{Filter: SubscriptionFilter{Shard: new(uint32(0))}, Cursor: &SubscriptionCursor{StreamRef: ledger}},
	&SubscriptionsListInfo{Subscriptions: []SubscriptionView{{Policy: "block"}}},
)

func TestOffsetMismatchEncoding(t *testing.T) {
	m := &PublishRefused{Reason: RefusedReason{Kind: RefusedOffsetMismatch, Expected: 7}}
	const want = `{"type":"publish_refused","request_id":0,"reason":{"offset_mismatch":{"tail":7}},"message":""}`
	if got := string(AppendMessage(nil, m)[HeaderLen:]); got != want {
		t.Errorf("got %s", got)
	}
	if got, _ := roundTrip(t, m).(*PublishRefused); *got != *m {
		t.Errorf("decoded %+v", got)
	}
}
