package kafka

import (
	"context"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/wire"
)

// offsetLookups runs the shard requests of one ListOffsets request concurrently, so that the partitions of a Raft group
// share its leader's confirmations.
type offsetLookups struct {
	*shardCalls

	started []*offsetLookup
}

type offsetLookup struct {
	timeSearch

	timeout time.Duration
	err     error
}

func (l *offsetLookup) isSearch() bool { return l.millis >= 0 || l.millis == highestTimestamp }

// confirms reports whether the leader must confirm its committed mark. An unconfirmed mark can be below a record that a
// consumer has already received.
func (l *offsetLookup) confirms() bool { return l.isSearch() || l.millis == latestTimestamp }

func (l *offsetLookup) key() topicPartition { return topicPartition{l.name.Stream, l.result.Partition} }

// start requests a partition's bounds from its leader in the background.
func (o *offsetLookups) start(topic string, millis int64, p *kmsg.ListOffsetsResponseTopicPartition) error {
	o.awaitSlot() // comes first, because the lookup that frees the slot may have found an outage
	if o.ctx.Err() != nil {
		return errOutage // the client's retry does not wait for the outages found so far
	}
	c := o.c
	st, err := c.findPartition(topic, p.Partition)
	if err != nil {
		return err
	}
	l := &offsetLookup{timeSearch: timeSearch{topic: topic, name: st.Name, millis: millis, result: p}, timeout: locateTimeout}
	call, err := c.admitLookup(l)
	if err != nil {
		return err
	}
	o.started = append(o.started, l)
	o.spawn(func() {
		began := time.Now()
		if l.err = l.run(o.ctx, call); !isOutage(l.err) {
			return
		}
		if o.ctx.Err() != nil && time.Since(began) < locateTimeout {
			return // the request's deadline left too little time to judge the partition
		}
		if c.outages.add(l.key()); l.confirms() {
			c.unconfirmed.add(l.key())
		}
	})
	return nil
}

// admitLookup returns a lookup's call, unless the connection has already waited for the partition in vain.
func (c *conn) admitLookup(l *offsetLookup) (*service.Call, error) {
	c.outages.suspect(l.key())
	if err := c.checkOutage(l.name, l.result.Partition, asReader); err != nil {
		return nil, err
	}
	m := wire.ShardBounds{StreamRef: l.name.Ref(), Shard: uint32(l.result.Partition)}
	newCall := func() *service.Call { return c.newCall(new(m)) }
	if l.confirms() {
		m.Offset = math.MaxUint64 // any offset beyond the mark causes a confirmation, but a standby accepts only this one
		if c.unconfirmed.use(l.key()) != nil {
			l.timeout = service.RequestTimeout // as long as the probe, or a steadily slow leader would fail every lookup
		}
		if err := c.probeOutage(&c.unconfirmed, l.key(), newCall); err != nil {
			return nil, err
		}
	}
	return c.admit(newCall())
}

// run sets the result's offset, or the mark that a search must reach. The offsets of tiered storage stay -1.
func (l *offsetLookup) run(ctx context.Context, call *service.Call) error {
	ctx, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	b, err := runCall[*wire.ShardBoundsView](ctx, call)
	switch {
	case err != nil:
	case l.isSearch():
		l.mark = b.Mark
	case l.millis == latestTimestamp:
		l.result.Offset = int64(b.End)
	case l.millis == earliestTimestamp, l.millis == earliestLocalTimestamp:
		l.result.Offset = int64(b.Oldest)
	}
	return err
}

// wait completes the lookups, and returns those that continue with a search.
func (o *offsetLookups) wait() (searches []timeSearch) {
	o.finish()
	for _, l := range o.started {
		if l.err != nil {
			l.result.ErrorCode = o.c.readErrorCode(l.topic, l.err)
		} else if l.mark > 0 {
			searches = append(searches, l.timeSearch)
		}
	}
	return searches
}
