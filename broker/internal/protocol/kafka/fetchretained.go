package kafka

import (
	"context"
	"time"
)

// A fed shard does not learn of trims, so its ring can have records that the leader has removed. A consumer that keeps up
// receives each record too soon for that to matter. For one that has paused or fallen behind, the fetch asks the leader.

const (
	// retainedFor is how long a record counts as retained after it arrived, or after the leader confirmed its offset.
	retainedFor = time.Second
	// maxConfirmTime is the time after which a fetch asks no further leader. Its other partitions wait for the next fetch.
	maxConfirmTime = 100 * time.Millisecond
	// confirmPause is how long a connection reads unconfirmed records after a leader has failed to respond. The ring
	// therefore stays readable during an outage.
	confirmPause = 10 * time.Second
)

// needsConfirmation reports whether the leader may have removed the partition's next record a while ago.
func (f *fetch) needsConfirmation(p *fetchedPartition) bool {
	r := p.reader
	if !r.mayLag || r.OnFollower() { // a replica applies trims itself
		return false
	}
	now := time.Now()
	if now.Sub(r.confirmedAt) < retainedFor || now.Before(f.c.readers.confirmAfter) {
		return false
	}
	return !r.shard.ArrivedSince(p.next, now.Add(-retainedFor))
}

// confirmRetained returns errOutOfRange if the leader has removed the partition's next record.
func (f *fetch) confirmRetained(ctx context.Context, p *fetchedPartition) error {
	ctx, cancel := context.WithTimeout(ctx, locateTimeout)
	defer cancel()
	r, began := p.reader, time.Now()
	leader, readable, err := f.c.session.CheckLeaderOffset(ctx, r.name, uint32(p.index), p.next)
	f.confirmTime += time.Since(began)
	switch {
	case isOutage(err):
		f.c.readers.confirmAfter = time.Now().Add(confirmPause)
		return nil
	case err != nil:
		return err
	case !readable:
		return errOutOfRange
	}
	r.leader, r.confirmedAt = leader, time.Now()
	return nil
}
