package relay

// maxUnreadChecks is the number of checks, a second apart, for which a proxy's feed may have records that no client reads.
// It exceeds the 10 s of the longest poll, which may be waiting for more records.
const maxUnreadChecks = 11

// unreadFeed detects a feed that receives records without a reader. A feed without records costs nothing, so it lasts
// until Config.IdleTimeout.
type unreadFeed struct {
	lastUsed int64  // shard.lastUsed at the previous check
	mark     uint64 // the fed shard's committed mark at the first check after that use
	checks   int
}

// check reports whether the feed should stop.
func (u *unreadFeed) check(subscribed bool, lastUsed int64, mark uint64) bool {
	if subscribed || lastUsed != u.lastUsed {
		*u = unreadFeed{lastUsed: lastUsed, mark: mark}
	} else if mark != u.mark {
		u.checks++
	}
	return u.checks >= maxUnreadChecks
}

// stopUnreadFeeds stops a proxy's feeds whose readers have left, usually for the leader. A relay's feeds continue, because
// its clients have no shorter path.
func (s *Stream) stopUnreadFeeds() {
	if !s.relay.cfg.Proxy {
		return
	}
	for _, sh := range s.shards() {
		subscribed := sh.fed.SubscriptionCount() > 0
		if subscribed { // the feed may have stopped while the subscriber resolved its start position
			sh.restartFeed()
		}
		mark := sh.fed.Mark()
		sh.mu.Lock() // a reader touches the shard before it looks for the feed, so it either counts or sees the stop
		if sh.unread.check(subscribed, sh.lastUsed.Load(), mark) && sh.feed != nil {
			sh.feed.stopped = true
			sh.feed.stop()
		}
		sh.mu.Unlock()
	}
}
