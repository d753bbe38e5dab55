package groups

import (
	"bytes"
	"strings"

	"felix.dev/felix/broker/wire"
)

const (
	// maxLastError is shorter than a dead letter's reason, because every open record can have a last error.
	maxLastError = 256
	maxRetryPage = 100
)

// storeLastError keeps the reason of a failure for readRetries, unless the broker has no memory for it. Above maxOpen
// unacknowledged records it only replaces existing reasons, which limits their number.
func (g *group) storeLastError(offset uint64, reason string) {
	if g.at.noMemory != nil || g.open-g.blocked > maxOpen && g.dead.lastError(offset) == "" {
		reason = ""
	}
	g.dead.putLastError(offset, strings.ToValidUTF8(reason[:min(len(reason), maxLastError)], ""))
}

// countSuspects decodes every page that has a claim, so lists of groups and metrics do not use it.
func (g *group) countSuspects() (n uint64) {
	for e := range g.entries(func(s *summary) bool { return s.due != never }) {
		n += bit(e.has(suspect) && !e.has(revoked))
	}
	return n
}

func (g *group) readRetries(m *wire.GroupRetryRead, reserve func(int64) error) (*wire.GroupRetryPage, error) {
	page, size, scanned := &wire.GroupRetryPage{RequestID: m.RequestID}, 0, 0
	for e := range g.entries(func(s *summary) bool { return s.due != never }) {
		if e.offset < m.From || e.failures == 0 && e.expiries == 0 || e.has(revoked) {
			continue
		}
		if len(page.Retries) == maxRetryPage || scanned >= maxPollBytes {
			page.Next = new(e.offset)
			break
		}
		retry := wire.GroupRetry{
			Offset: e.offset, Failures: e.failures, MaxAttempts: g.attemptLimit(e), Reason: g.dead.lastError(e.offset),
			Claimed: e.isClaimed(), Waiting: e.followers, Suspect: e.has(suspect),
		}
		if e.status == delayed {
			retry.RetryMicros = int64(e.deadline) * 1000
		}
		r, _, err := g.recordAt(e.offset)
		if err != nil {
			return nil, err
		}
		if r != nil {
			retry.Key, scanned = bytes.Clone(r.Key), scanned+r.Size()
		}
		page.Retries, size = append(page.Retries, retry), size+len(retry.Key)+len(retry.Reason)
	}
	return page, reserve(int64(size))
}
