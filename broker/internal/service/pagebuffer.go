package service

import "context"

// PageBuffer counts the records that a response retains from its pages against the limit of its connection. It is not
// safe for concurrent use.
type PageBuffer struct {
	access *readAccess
	budget *Budget
	held   int64
}

// OpenPageBuffer returns an empty buffer. The caller must close it.
func (src *Source) OpenPageBuffer() *PageBuffer {
	a := &src.opened
	return &PageBuffer{access: a, budget: &a.tenant.joinPageReader(a.conn.svc, a.pageReaderID()).buffers}
}

// TryGrow enlarges the buffer to at least n bytes, without waiting. If it returns false, the buffer is empty.
func (b *PageBuffer) TryGrow(n int64) bool {
	if n <= b.held {
		return true
	}
	if b.release(); b.budget.TryAcquire(n) {
		b.held = n
	}
	return b.held > 0
}

// Await acquires n bytes for an empty buffer. It waits for the connection's other buffers as long as Read waits for the
// connection's other pages.
func (b *PageBuffer) Await(ctx context.Context, n int64) error {
	svc := b.access.conn.svc
	turn := WaitBudget{limit: svc.Egress.SlowConsumerTimeout(), canceled: ctx.Done()}
	defer turn.stop()
	if !b.budget.acquire(n, &turn) {
		return svc.Overloaded("page_reads", "the connection's other subscriptions have too many unread stored records")
	}
	b.held = n
	return nil
}

func (b *PageBuffer) release() {
	b.budget.Release(b.held)
	b.held = 0
}

// Close releases the buffer.
func (b *PageBuffer) Close() {
	b.release()
	b.access.tenant.leavePageReader(b.access.pageReaderID())
}
