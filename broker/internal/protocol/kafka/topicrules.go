package kafka

import (
	"math"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"

	"felix.dev/felix/broker/internal/base/batchzip"
	"felix.dev/felix/broker/internal/base/topicconfig"
	"felix.dev/felix/broker/stream"
)

const noLimit, noTimestamp = math.MaxInt64, -1

// topicRules are the topic settings that apply to produced batches.
type topicRules struct {
	maxBatchBytes, maxRecordBytes int64
	maxBefore, maxAfter           int64 // in milliseconds
	appendTime                    bool
}

// parseLimit returns noLimit unless value is a number of at least 0.
func parseLimit(value string) int64 {
	if value == "" { // avoids allocating an error
		return noLimit
	}
	if n, err := strconv.ParseInt(value, 10, 64); err == nil && n >= 0 {
		return n
	}
	return noLimit
}

func (c *conn) rulesOf(name stream.Name) topicRules {
	var text string
	if lookup := c.srv.cfg.TopicConfig; lookup != nil {
		text = lookup(name)
	}
	if text == "" {
		return topicRules{maxBatchBytes: noLimit, maxRecordBytes: noLimit, maxBefore: noLimit, maxAfter: noLimit}
	}
	limit := func(name string) int64 { return parseLimit(topicconfig.Get(text, name)) }
	return topicRules{
		maxBatchBytes: limit(configMaxMessage), maxRecordBytes: limit(configMaxDecompressed),
		maxBefore: limit(configMaxBefore), maxAfter: limit(configMaxAfter),
		appendTime: topicconfig.Get(text, configTimestampType) == logAppendTime,
	}
}

// checkRecords applies the rules to the uncompressed records of b, which must be well formed.
func (t *topicRules) checkRecords(b *batchzip.Batch, records []byte, received time.Time) error {
	if min(t.maxRecordBytes, t.maxBefore, t.maxAfter) == noLimit {
		return nil
	}
	all, now := kbin.Reader{Src: records}, received.UnixMilli()
	for i := range b.Count {
		r := kbin.Reader{Src: all.Span(int(all.Varint()))}
		if b.Codec != batchzip.None && int64(len(r.Src)) > t.maxRecordBytes {
			return errorf(kerr.InvalidRecord, "record %d has %d bytes, and the topic's %s is %d", i, len(r.Src), configMaxDecompressed, t.maxRecordBytes)
		}
		r.Int8() // attributes
		switch at := b.FirstTime + r.Varlong(); {
		case t.appendTime || at == noTimestamp:
		case at < now-t.maxBefore:
			return errorf(kerr.InvalidTimestamp, "record %d has the timestamp %d at %d, and the topic's %s is %d", i, at, now, configMaxBefore, t.maxBefore)
		case at > now && at-now > t.maxAfter:
			return errorf(kerr.InvalidTimestamp, "record %d has the timestamp %d at %d, and the topic's %s is %d", i, at, now, configMaxAfter, t.maxAfter)
		}
	}
	return nil
}

// sharesAppendTime reports whether two records of a LogAppendTime topic fit one batch, which has one type of timestamp
// and at most one append time.
func sharesAppendTime(a, b *stream.Record) bool {
	return a.HasProducerTime == b.HasProducerTime && (a.HasProducerTime || a.Timestamp() == b.Timestamp())
}
