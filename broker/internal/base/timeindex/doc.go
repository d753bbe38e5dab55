// Package timeindex searches a log by record timestamps, which can be in any order.
//
// An Index divides the offsets that it has read into spans, and stores an upper limit for the timestamps of each.
// It only selects where to read, and every result is a record that was just read. Trims and compaction therefore need no
// invalidation. A record must never change or be inserted below an offset that was read.
//
// An Index is not safe for concurrent use.
package timeindex
