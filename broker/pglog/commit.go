package pglog

import (
	"context"
	"fmt"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/pgxpool"

	"felix.dev/felix/broker/stream"
)

const publishSQL = "SELECT log_offset, outcome, expected FROM felix.publish($1, $2, $3, $4, $5, $6, $7)"

// commit appends publishes in one transaction and returns the result of each.
func (l *Log) commit(batch []*stream.Publish) []stream.Result {
	results := make([]stream.Result, len(batch))
	begin := time.Now()
	err := l.retryWrite(l.db.cfg.StatementTimeout, func(ctx context.Context, c *pgxpool.Conn) error { return l.publishAll(ctx, c, batch, results) })
	if err != nil {
		if !isRequestError(err) {
			l.db.reportFailure()
		}
		for i := range results {
			results[i] = stream.Result{Err: publishError(err)}
		}
		return results
	}
	l.db.cfg.Metrics.Commit.Observe(time.Since(begin).Seconds())
	return results
}

// retryWrite repeats a write for as long as it fails with a lock timeout, up to the given timeout. felix.publish waits
// only a second for a locked stream, so that other streams can use the connection between attempts.
func (l *Log) retryWrite(timeout time.Duration, write func(context.Context, *pgxpool.Conn) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	for {
		err := l.write(ctx, write)
		if sqlStateOf(err) != stateLock || ctx.Err() != nil {
			return err
		}
	}
}

// write waits for one of the connection slots reserved for writes, and runs the callback with a pooled connection.
// waitCtx limits only the wait for the slot. The database enforces the statement timeout.
func (l *Log) write(waitCtx context.Context, do func(context.Context, *pgxpool.Conn) error) error {
	p, err := l.db.borrowPool()
	if err != nil {
		return err
	}
	defer p.release()
	if err := p.writes.acquire(waitCtx); err != nil {
		return fmt.Errorf("%w (%w)", errBusy, err)
	}
	defer p.writes.release()
	ctx, cancel := context.WithTimeout(context.Background(), l.db.cfg.StatementTimeout+connectTimeout)
	defer cancel()
	c, err := p.Acquire(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", errUnavailable, err)
	}
	defer c.Release()
	err = do(ctx, c)
	l.db.recordWrite(p, err)
	return err
}

// publish runs sql, a call of felix.publish, and fills in results. The database deduplicates idempotent batches.
func (l *Log) publish(ctx context.Context, c *pgxpool.Conn, batch []*stream.Publish, results []stream.Result, sql string, metadata ...any) error {
	n := len(batch)
	idempotent, counts := make([]bool, n), make([]int32, n)
	producers, sequences, digests := make([]int64, n), make([]int64, n), make([]int64, n)
	for i, pub := range batch {
		idempotent[i], counts[i] = pub.HasProducer, int32(pub.Records.Count)
		producers[i], sequences[i] = int64(pub.Producer), int64(min(pub.Sequence, maxOffset))
		digests[i] = int64(xxhash.Sum64(pub.Records.Bytes))
	}
	args := append([]any{l.cfg.Stream, idempotent, producers, sequences, digests, counts, payloadsOf(batch)}, metadata...)
	rows, err := c.Query(ctx, sql, args...)
	if err != nil {
		return fmt.Errorf("pglog: publish: %w", err)
	}
	defer rows.Close()
	i := 0
	for ; rows.Next() && i < n; i++ {
		var offset int64
		var outcome string
		var expected pgtype.Int8
		if err := rows.Scan(&offset, &outcome, &expected); err != nil {
			return fmt.Errorf("pglog: publish: %w", err)
		}
		results[i] = resultOf(uint64(offset), outcome, uint64(expected.Int64))
	}
	if err := rows.Err(); err != nil {
		return fmt.Errorf("pglog: publish: %w", err)
	}
	if i != n {
		return fmt.Errorf("pglog: publish: the database returned results for %d of %d batches", i, n)
	}
	return nil
}

func payloadsOf(batch []*stream.Publish) [][]byte {
	n := 0
	for _, pub := range batch {
		n += int(pub.Records.Count)
	}
	out := make([][]byte, 0, n)
	for _, pub := range batch {
		for _, payload := range pub.Records.All() {
			out = append(out, payload)
		}
	}
	return out
}

// resultOf converts a row returned by felix.publish to the result for the publisher.
func resultOf(offset uint64, outcome string, expected uint64) stream.Result {
	switch outcome {
	case "gap":
		return stream.Result{Err: &stream.RefusedError{Reason: stream.SequenceGap, Expected: expected}}
	case "expired":
		return stream.Result{Err: &stream.RefusedError{Reason: stream.SequenceExpired}}
	case "reused":
		return stream.Result{Err: &stream.RefusedError{Reason: stream.SequenceReused, Offset: offset}}
	case "unknown":
		return stream.Result{Err: &stream.RefusedError{Reason: stream.UnknownProducer}}
	}
	return stream.Result{Offset: offset}
}
