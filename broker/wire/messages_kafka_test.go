package wire

var _ = examples(
	&KafkaGroup{TenantID: "t", Namespace: "n", Group: "g", Op: KafkaJoin, Member: KafkaMember{ID: "m"}, Protocols: []KafkaBlob{{"range", []byte{1}}}},
	&KafkaGroupResult{Code: 27, Info: KafkaGroupInfo{Group: "g", Members: []KafkaMember{{ID: "m"}}}, Fence: KafkaFence{1, 2}},
	&KafkaOffsetCommit{GroupRef: exampleGroup, Offset: -1, Metadata: []byte("m"), Fence: KafkaFence{1, 2}},
	&KafkaOffsetFetch{exampleGroup},
	&KafkaOffsetDelete{exampleGroup},
	&KafkaOffsetSweep{StreamRef: exampleGroup.StreamRef, Expire: true, Active: []string{"g"}},
	&KafkaOffsets{Offsets: []KafkaOffset{{Group: "g"}}},
	&KafkaTopicList{TenantID: "t", Namespace: "n"},
	&KafkaTopics{Topics: []KafkaTopic{{"s", 2, "i"}}},
)
