package wire

var exampleGroup = GroupRef{StreamRef: StreamRef{"t", "n", "s"}, Shard: 2, Group: "workers"}

var _ = examples(
	&GroupPoll{GroupRef: exampleGroup, MaxRecords: 32, WaitMS: 5000, Consumer: new("a"), Reclaim: true, VisibilityMS: 1},
	&GroupAck{GroupRef: exampleGroup},
	&GroupNack{GroupRef: exampleGroup, Offset: 1, DelayMS: 2, Attempts: 3},
	&GroupExtend{GroupRef: exampleGroup, Offset: 1, Attempts: 2, ExtendMS: 3},
	&GroupSettle{GroupRef: exampleGroup, Ranges: []GroupRange{{Action: GroupActionAck, Count: 7}}},
	&GroupDeadLetter{GroupRef: exampleGroup},
	&GroupDiscard{GroupRef: exampleGroup},
	&GroupRedrive{GroupRef: exampleGroup},
	&GroupDeadLetters{GroupRef: exampleGroup},
	&GroupSeek{GroupRef: exampleGroup, Start: StartAt(0), IfNew: true},
	&GroupDescribe{GroupRef: exampleGroup},
	&GroupDelete{GroupRef: exampleGroup},
	&GroupRecords{Records: []GroupRecord{{Payload: []byte{}, Attempts: 1}}},
	&GroupExtended{VisibleMS: 1},
	&GroupSettled{Stale: []uint64{0}},
	&GroupDeadLetterList{Offsets: []uint64{}},
	&GroupPosition{Moved: true},
	&GroupInfo{Committed: new(uint64(0))},
	&GroupDeleted{},
	&GroupConfigure{GroupRef: exampleGroup, Mode: GroupCreate, Policy: GroupPolicy{MaxAttempts: 3}, Ordered: new(true), Start: new(StartAt(1))},
	&GroupConfigured{Created: true, Policy: GroupPolicy{MaxAttempts: 1, BackoffMS: 2, MaxBackoffMS: 3, VisibilityMS: 4}},
	&GroupDeadLetterRead{GroupRef: exampleGroup, From: 1, MaxRecords: 2},
	&GroupDeadLetterPage{DeadLetters: []GroupDeadLetterEntry{{Offset: 1, Reason: "r", Record: &GroupRecord{Payload: []byte{1}}}}, Next: new(uint64(2))},
	&GroupResolve{GroupRef: exampleGroup, Action: GroupResolveRedrive, All: true},
	&GroupResolved{Count: 1},
	&GroupSync{GroupRef: exampleGroup},
	&GroupSettings{Exists: true, Revision: 1},
)
