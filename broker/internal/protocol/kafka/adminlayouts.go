package kafka

import "github.com/twmb/franz-go/pkg/kmsg"

// maxAdminBytes limits the requests in adminLayouts. It fits 10,000 of the longest topic names, each with about 700 bytes
// of partitions or settings.
const maxAdminBytes = 8 << 20

// adminLayouts describes the served versions of the admin requests that can name every topic. Their memory is estimated
// from their entries, because the worst case for their size would exceed a small memory budget.
var adminLayouts = map[kmsg.Key]func(*layoutReader){
	kmsg.Metadata: func(r *layoutReader) {
		if r.version >= 10 {
			r.structs(func() { r.Span(16); r.nullableText() }) // ID, name
		} else {
			r.structs(r.text)
		}
		r.since(4, 1) // automatic creation
		if r.version <= 10 {
			r.since(8, 1) // cluster operations
		}
		r.since(8, 1) // topic operations
	},
	kmsg.ListOffsets: func(r *layoutReader) {
		r.Span(4)                                                    // replica
		r.since(2, 1)                                                // isolation
		r.partitions(func() { r.Span(4); r.since(4, 4); r.Span(8) }) // index, epoch, timestamp
		r.since(10, 4)                                               // timeout
	},
	kmsg.DeleteRecords: func(r *layoutReader) {
		r.partitions(func() { r.Span(12) }) // index, offset
		r.Span(4)                           // timeout
	},
	kmsg.OffsetCommit: func(r *layoutReader) {
		r.text()  // group
		r.Span(4) // generation
		r.text()  // member
		if r.version >= 7 {
			r.nullableText() // instance
		} else if r.version <= 4 {
			r.Span(8) // retention
		}
		r.partitions(func() { r.Span(12); r.since(6, 4); r.nullableText() }) // index, offset, epoch, metadata
	},
	kmsg.OffsetFetch: func(r *layoutReader) {
		group := func() {
			if r.text(); r.version >= 9 {
				r.nullableText() // member
				r.Span(4)        // epoch
			}
			r.named(r.int32s)
		}
		if r.version >= 8 {
			r.structs(group)
		} else {
			group()
		}
		r.since(7, 1) // require stable
	},
	kmsg.OffsetDelete: func(r *layoutReader) {
		r.text() // group
		r.named(r.int32s)
	},
	kmsg.CreateTopics: func(r *layoutReader) {
		r.named(func() {
			r.Span(6)                                   // partitions, replication factor
			r.structs(func() { r.Span(4); r.int32s() }) // assignment
			r.named(r.nullableText)                     // settings
		})
		r.Span(5) // timeout, validate only
	},
	kmsg.DeleteTopics: func(r *layoutReader) {
		r.texts()
		r.Span(4) // timeout
	},
	kmsg.CreatePartitions: func(r *layoutReader) {
		r.named(func() { r.Span(4); r.structs(r.int32s) }) // count, assignment
		r.Span(5)                                          // timeout, validate only
	},
	kmsg.DescribeConfigs: func(r *layoutReader) {
		r.resources(r.texts)
		r.Span(1)     // synonyms
		r.since(3, 1) // documentation
	},
	kmsg.AlterConfigs: func(r *layoutReader) {
		r.resources(func() { r.named(r.nullableText) })
		r.Span(1) // validate only
	},
	kmsg.IncrementalAlterConfigs: func(r *layoutReader) {
		r.resources(func() {
			r.named(func() { r.Span(1); r.nullableText() }) // operation, value
		})
		r.Span(1) // validate only
	},
	kmsg.DescribeLogDirs: func(r *layoutReader) { r.named(r.int32s) },
	kmsg.ElectLeaders: func(r *layoutReader) {
		r.since(1, 1) // election type
		r.named(r.int32s)
		r.Span(4) // timeout
	},
	kmsg.ListPartitionReassignments: func(r *layoutReader) {
		r.Span(4) // timeout
		r.named(r.int32s)
	},
}
