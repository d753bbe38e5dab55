package demo

import (
	"context"
	"encoding/binary"
	"errors"
	"strconv"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/base/sleep"
)

// minRecordSize is the size of a record's sequence number, and so the smallest record size.
const minRecordSize = 8

// publisher publishes numbered records one batch at a time. It resends records that fail with a retryable error.
type publisher struct {
	records, size int
	keys          int // if not 0, the records update this many keys in turn
	logf          func(format string, args ...any)

	elapsed     time.Duration
	longestWait time.Duration     // longest wait for a batch's acknowledgement
	rejections  map[string]uint64 // number of rejected batches, by reason
}

func (p *publisher) run(ctx context.Context, c *client.Client, stream client.Stream) error {
	p.rejections = map[string]uint64{}
	batch := batchRecords(p.size)
	pub, err := c.NewPublisher(stream, client.PublisherConfig{
		// Each full batch is sent immediately as one publish. Only the final, partial batch waits for Linger.
		MaxBatchRecords: batch, MaxBatchBytes: 2*batchBytes + 16*batch, Linger: 50 * time.Millisecond,
	})
	if err != nil {
		return err
	}
	defer func() { _ = pub.Close(context.WithoutCancel(ctx)) }() // every record's result was already checked
	begin := time.Now()
	for first := 0; first < p.records; first += batch {
		numbers := make([]int, 0, batch)
		for n := first; n < min(first+batch, p.records); n++ {
			numbers = append(numbers, n)
		}
		for len(numbers) > 0 {
			if numbers, err = p.publishBatch(ctx, pub, numbers); err != nil {
				return err
			}
		}
	}
	p.elapsed = time.Since(begin)
	return nil
}

// publishBatch publishes the numbered records, waits for any retry delay, and returns the records to retry.
func (p *publisher) publishBatch(ctx context.Context, pub *client.Publisher, numbers []int) (again []int, err error) {
	begin := time.Now()
	payload := make([]byte, p.size)
	pending := make([]*client.Pending, len(numbers))
	for i, n := range numbers {
		binary.BigEndian.PutUint64(payload, uint64(n))
		m := client.Message{Payload: payload}
		if p.keys > 0 {
			m.Key = strconv.AppendInt(nil, int64(n%p.keys), 10)
		}
		if pending[i], err = pub.Publish(ctx, m); err != nil {
			return nil, err
		}
	}
	var pause time.Duration
	for i, one := range pending {
		_, err := one.Wait(ctx)
		var refused *client.Error
		switch {
		case err == nil:
		case errors.As(err, &refused) && errors.Is(err, client.ErrRetryable):
			if len(again) == 0 {
				p.rejections[refused.Reason]++
				p.logf("publish rejected, retrying: %s", refused.Reason)
			}
			again = append(again, numbers[i])
			pause = max(pause, refused.RetryAfter)
		default:
			return nil, err
		}
	}
	p.longestWait = max(p.longestWait, time.Since(begin))
	if pause > 0 {
		if sleep.For(ctx, pause) != nil {
			return nil, ctx.Err()
		}
	}
	return again, nil
}

func (p *publisher) result() PublisherResult {
	r := PublisherResult{Records: uint64(p.records), Bytes: uint64(p.records) * uint64(p.size), Took: Millis(p.elapsed), LongestWait: Millis(p.longestWait)}
	for reason, n := range p.rejections {
		r.Refused += n
		r.Reasons = append(r.Reasons, reason)
	}
	return r
}
