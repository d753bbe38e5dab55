package wire

var _ = examples(
	&ValueGet{StreamRef: StreamRef{TenantID: "t", Namespace: "n", Stream: "s"}, Key: []byte("\xffk"), Shard: new(uint32(0)), Incarnation: "i", RequestID: bigID},
	&ValueResult{Shard: 2, Record: &StreamRecord{Offset: 7, Payload: []byte("v"), TimestampMicros: 1, Keyed: true, Key: []byte("k")}, RequestID: bigID},
)
