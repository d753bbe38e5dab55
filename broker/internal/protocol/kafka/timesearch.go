package kafka

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// A request starts searches for firstTurnsTime, and continues incomplete ones for laterTurnsTime.
const firstTurnsTime, laterTurnsTime = 12 * time.Second, 4 * time.Second

// errSearchPending has a code that Java, librdkafka and franz-go all retry. librdkafka would return
// NOT_LEADER_OR_FOLLOWER and OFFSET_NOT_AVAILABLE to the application.
var errSearchPending = errorf(kerr.LeaderNotAvailable, "the search by time is incomplete, and a retry continues it")

// timeSearch is the search by time in one partition. The result's offset and timestamp stay -1 if no record matches.
type timeSearch struct {
	topic  string
	name   stream.Name
	millis int64
	mark   uint64 // the committed mark, confirmed after the request arrived
	result *kmsg.ListOffsetsResponseTopicPartition

	pending bool // whether a turn left the search incomplete
}

// runSearches runs the searches in turns, so that a slow one cannot use the time of the others. An incomplete search is
// left to the client's retry, because a result by append time could skip matching records. Until the upgrade is
// finalized it gets that result, as in earlier releases.
func (c *conn) runSearches(queue []timeSearch) {
	var approximate []timeSearch
	giveUp := func(s timeSearch, cause *codedError) {
		if s.millis >= 0 && !c.isRelay() && !c.svc.Capabilities.Enabled(capability.TopicConfig) { // a relay has no format version
			approximate = append(approximate, s)
		} else {
			c.postponeSearch(s, cause)
		}
	}
	for began := time.Now(); len(queue) > 0; queue = queue[1:] {
		s, elapsed := queue[0], time.Since(began)
		if s.pending && elapsed >= laterTurnsTime {
			giveUp(s, errSearchPending)
			continue
		}
		if elapsed >= firstTurnsTime {
			c.postponeSearch(s, errSearchPending)
			continue
		}
		switch err := c.searchOneTurn(s); {
		case err == nil:
		case errors.Is(err, errSearchPending):
			s.pending = true
			queue = append(queue, s)
		case isHistoryUnreadable(err):
			giveUp(s, errorf(errSearchPending.code, "the search by time cannot read old records: %v", err))
		default:
			s.result.ErrorCode = c.readErrorCode(s.topic, err)
		}
	}
	c.approximateSearches(approximate)
}

// approximateSearches completes searches by append time.
func (c *conn) approximateSearches(searches []timeSearch) {
	// One partition can use the time of a whole request and still leave some for the others.
	all, cancelAll := context.WithTimeout(c.ctx, 2*service.RequestTimeout)
	defer cancelAll()
	for _, s := range searches {
		ctx, cancel := context.WithTimeout(all, service.RequestTimeout)
		if err := c.searchAppendTime(ctx, s.name, s.millis, s.result); err != nil {
			s.result.ErrorCode = c.readErrorCode(s.topic, err)
		}
		cancel()
	}
}

// postponeSearch fails a search with a retriable code, and logs the cause, which that code does not name.
func (c *conn) postponeSearch(s timeSearch, e *codedError) {
	s.result.ErrorCode = e.code.Code
	c.logRejection(kmsg.ListOffsets, e, slog.String("topic", s.topic))
}

// isHistoryUnreadable reports whether err may concern only old records, which are corrupt or await compaction.
func isHistoryUnreadable(err error) bool {
	e := service.AsError(err)
	return e.Code == wire.CodeStorage || e.Reason == stream.ReasonNotReady
}

// searchOneTurn continues a search on the partition's leader, which retains the progress.
func (c *conn) searchOneTurn(s timeSearch) error {
	ctx, cancel := context.WithTimeout(c.ctx, service.RequestTimeout)
	defer cancel()
	view, err := callLeader[*wire.ShardBoundsView](ctx, c, &wire.ShardBounds{StreamRef: s.name.Ref(), Shard: uint32(s.result.Partition), Offset: s.mark, SearchMillis: &s.millis})
	switch {
	case err != nil:
	case view.Match == nil: // the leader or a relay on the way runs release 0.3.0
		err = c.searchAppendTime(ctx, s.name, s.millis, s.result)
	case view.Match.Found:
		s.result.Offset, s.result.Timestamp = int64(view.Match.Offset), view.Match.Millis
	case view.Match.Pending:
		return errSearchPending
	}
	return err
}

// searchAppendTime finds the first record that was appended at or after millis.
func (c *conn) searchAppendTime(ctx context.Context, name stream.Name, millis int64, p *kmsg.ListOffsetsResponseTopicPartition) error {
	if millis < 0 {
		return errorf(kerr.UnsupportedVersion, "the shard's leader or an upstream relay cannot find the highest timestamp; upgrade all brokers and relays")
	}
	c.svc.Log.Warn("a Kafka search by time used append times; upgrade all brokers and relays, and finalize", slog.String("stream", name.String()))
	shard := uint32(p.Partition)
	at, err := callLeader[*wire.OffsetValue](ctx, c, &wire.OffsetForTime{StreamRef: name.Ref(), Shard: shard, AtMicros: uint64(min(millis, math.MaxInt64/1000) * 1000)})
	if err != nil || at.Offset == nil {
		return err
	}
	page, err := callLeader[*wire.StreamRecords](ctx, c, &wire.StreamRead{StreamRef: name.Ref(), Shard: shard, From: *at.Offset, MaxRecords: 1})
	if err == nil && len(page.Records) > 0 {
		p.Offset, p.Timestamp = int64(page.Records[0].Offset), int64(page.Records[0].TimestampMicros/1000)
	}
	return err
}
