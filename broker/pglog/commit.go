package pglog

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"felix.dev/felix/broker/stream"
)

const publishSQL = "SELECT log_offset, outcome, expected FROM felix.publish($1, $2, $3, $4, $5, $6, $7)"

// commit appends publishes in one transaction and returns the result of each.
func (l *Log) commit(batch []*stream.Publish) ([]stream.Result, error) {
	results := make([]stream.Result, len(batch))
	begin := time.Now()
	err := l.retryWrite(l.db.cfg.StatementTimeout, func(ctx context.Context, tx *transaction) error { return l.publishAll(ctx, tx, batch, results) })
	if err != nil {
		if !isRequestError(err) {
			l.db.reportFailure()
		}
		return nil, err
	}
	l.db.cfg.Metrics.Commit.Observe(time.Since(begin).Seconds())
	return results, nil
}

// retryWrite repeats a write for as long as it fails with a lock timeout, up to the given timeout. felix.publish waits
// only a second for a locked stream, so that other streams can use the connection between attempts.
func (l *Log) retryWrite(timeout time.Duration, write func(context.Context, *transaction) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	for {
		err := l.write(ctx, write)
		if sqlStateOf(err) != stateLock || ctx.Err() != nil {
			return err
		}
	}
}

// write waits for one of the connection slots reserved for writes, and commits the callback's transaction.
// waitCtx limits only the wait for the slot. The database enforces the statement timeout.
func (l *Log) write(waitCtx context.Context, do func(context.Context, *transaction) error) error {
	p, err := l.db.borrowPool()
	if err != nil {
		return err
	}
	defer p.release()
	err = p.write(context.Background(), waitCtx, p.writes, do)
	l.db.recordWrite(p, err)
	return err
}

// publishStatement returns sql, a call of felix.publish, with a copy of the records. The statement fills in results. The
// database deduplicates idempotent batches.
func (l *Log) publishStatement(batch []*stream.Publish, results []*stream.Result, sql string, metadata ...any) statement {
	n := len(batch)
	idempotent, counts := make([]bool, n), make([]int32, n)
	producers, sequences, digests := make([]int64, n), make([]int64, n), make([]int64, n)
	for i, pub := range batch {
		idempotent[i], counts[i] = pub.HasProducer, int32(pub.Records.Count)
		producers[i], sequences[i] = int64(pub.Producer), int64(min(pub.Sequence, maxOffset))
		digests[i] = int64(xxhash.Sum64(pub.Records.Bytes))
	}
	args := append([]any{l.cfg.Stream, idempotent, producers, sequences, digests, counts, payloadsOf(batch)}, metadata...)
	return statement{sql, args, func(rows pgx.Rows) error { return scanResults(rows, results) }}
}

func scanResults(rows pgx.Rows, results []*stream.Result) error {
	i, n := 0, len(results)
	for ; rows.Next() && i < n; i++ {
		var offset int64
		var outcome string
		var expected pgtype.Int8
		if err := rows.Scan(&offset, &outcome, &expected); err != nil {
			return fmt.Errorf("pglog: publish: %w", err)
		}
		*results[i] = resultOf(uint64(offset), outcome, uint64(expected.Int64))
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
		records := pub.Records
		records.Bytes = slices.Clone(records.Bytes)
		for _, payload := range records.All() {
			out = append(out, payload)
		}
	}
	return out
}

// resultOf converts a row returned by felix.publish to the result for the publisher.
func resultOf(offset uint64, outcome string, expected uint64) stream.Result {
	switch outcome {
	case "appended", "repeated":
		return stream.Result{Offset: offset}
	case "gap":
		return stream.Result{Err: &stream.RefusedError{Reason: stream.SequenceGap, Expected: expected}}
	case "expired":
		return stream.Result{Err: &stream.RefusedError{Reason: stream.SequenceExpired}}
	case "reused":
		return stream.Result{Err: &stream.RefusedError{Reason: stream.SequenceReused, Offset: offset}}
	case "unknown":
		return stream.Result{Err: &stream.RefusedError{Reason: stream.UnknownProducer}}
	}
	return stream.Result{Err: publishError(fmt.Errorf("pglog: publish: the database returned the unknown outcome %q", outcome))}
}
