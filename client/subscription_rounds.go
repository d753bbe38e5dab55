package client

import (
	"context"
	"time"
)

const (
	// maxBacklogAge is how long a subscriber with LatestPerKey works through buffered rounds before it discards them.
	maxBacklogAge = 512 * time.Millisecond
	// minPacedInterval and maxPacedInterval limit the interval that a slow subscriber requests. It is the minimum times a
	// power of two, because a broker shares a timer among the subscriptions with the same interval.
	minPacedInterval, maxPacedInterval = 16 * time.Millisecond, 1024 * time.Millisecond
	// paceWait limits an attempt to change the interval, and is the delay after one that has failed.
	paceWait = 3 * time.Second
)

// roundPace keeps the values of a slow subscriber fresh. The broker sends rounds until the receive window is full, and
// QUIC cannot shrink the window of one stream. A subscriber that has fallen behind therefore subscribes again, with an
// interval in which it can read a round, and then discards its buffered rounds.
type roundPace struct {
	drained time.Time // when a read last emptied the receive window, or else when the first event arrived
	began   time.Time // when the round's first event was decoded, or zero if there was none
	retryAt time.Time // the earliest time for another attempt to change the interval
}

// nextInterval is called at the end of a round. It returns the interval to subscribe with, or false if the event stream
// can continue. backlog reports whether more data has arrived.
func (p roundPace) nextInterval(now time.Time, current, configured time.Duration, backlog bool) (time.Duration, bool) {
	switch busy := now.Sub(p.began); {
	case p.began.IsZero(), now.Before(p.retryAt):
		return current, false
	case backlog && now.Sub(p.drained) >= max(maxBacklogAge, configured):
		return max(configured, min(max(2*current, maxBacklogAge), maxPacedInterval)), true
	case current == configured || busy > current/8:
		return current, false
	case 2*busy < minPacedInterval:
		return configured, true
	default:
		interval := minPacedInterval
		for interval < 2*busy {
			interval *= 2
		}
		return max(configured, interval), true
	}
}

// received is called when records have been decoded.
func (s *Subscription) received() {
	if s.retry.Reset(); s.dec.rounds && s.pace.began.IsZero() {
		if s.pace.began = time.Now(); s.pace.drained.IsZero() {
			s.pace.drained = s.pace.began
		}
	}
}

// endRound is called once the events of a round have been returned, and the position is at its end.
func (s *Subscription) endRound(ctx context.Context) {
	if s.dec.roundEnded = false; s.cfg.OnRound != nil {
		s.cfg.OnRound(s.Position())
	}
	a := s.current
	interval, changed := s.pace.nextInterval(time.Now(), s.target.interval, s.cfg.Interval, a.Frames.Len() > 0 || a.Frames.Full())
	if s.pace.began = (time.Time{}); changed && !s.changeInterval(ctx, interval) {
		s.pace.retryAt = time.Now().Add(paceWait)
	}
}

// changeInterval replaces the event stream, and reports whether it did. After any failure the old event stream continues,
// because its buffered rounds can have records that the broker no longer serves.
func (s *Subscription) changeInterval(ctx context.Context, interval time.Duration) bool {
	old, t := s.current, s.target
	if old.conn.Link.Context().Err() != nil { // that is an interruption, which the old event stream must report
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, paceWait)
	defer cancel()
	defer context.AfterFunc(s.lifetime, cancel)()
	t.interval, t.atFollower = interval, old.atFollower
	a, _, err := s.client.attach(ctx, t, s.resumeStart(), old.conn.Addr)
	if err != nil {
		return false
	}
	if !a.hasOffsets || a.incarnation != old.incarnation || a.startOffset > s.Position() {
		a.close()
		return false
	}
	if s.adoptAttachment(a, false) != nil {
		return false
	}
	if s.target.interval = interval; s.cfg.onAttached != nil {
		s.cfg.onAttached()
	}
	return true
}
