package kafka

import (
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/internal/service"
)

const (
	// maxPendingAcks limits a connection's Produce requests without a response. At the limit, it is not read.
	maxPendingAcks = 128
	// resultBytes estimates the memory of one topic's or partition's result, including an error message.
	resultBytes = 512
)

// pendingAck is the response to a Produce request whose batches are being committed.
type pendingAck struct {
	correlationID int32
	response      *kmsg.ProduceResponse
	silent        bool  // set for acks=0, which has no response
	bytes         int64 // to charge to the budgets for unread responses; 0 for a small response

	sequenced []sequencedResult

	unfinished atomic.Int32 // the batches, and one for the handler
	finished   chan struct{}
}

// sequencedResult is the part of a response that belongs to an idempotent batch.
type sequencedResult struct {
	id   service.SequencedBatch
	code *int16
}

func newPendingAck(correlationID int32, req *kmsg.ProduceRequest) *pendingAck {
	resp := &kmsg.ProduceResponse{Version: req.Version, Topics: make([]kmsg.ProduceResponseTopic, len(req.Topics))}
	a := &pendingAck{correlationID: correlationID, response: resp, silent: req.Acks == 0, finished: make(chan struct{})}
	a.unfinished.Store(1)
	for i, topic := range req.Topics {
		results := make([]kmsg.ProduceResponseTopicPartition, len(topic.Partitions))
		for j := range results {
			results[j].Default()
			results[j].Partition, results[j].BaseOffset = topic.Partitions[j].Partition, -1
		}
		resp.Topics[i] = kmsg.ProduceResponseTopic{Topic: topic.Topic, Partitions: results}
		a.unfinished.Add(int32(len(results)))
		a.bytes += int64(len(topic.Topic) + (1+len(results))*resultBytes)
	}
	if a.bytes <= service.RequestOverhead {
		a.bytes = 0
	}
	return a
}

func (a *pendingAck) finishOne() {
	if a.unfinished.Add(-1) == 0 {
		close(a.finished)
	}
}

// acknowledger sends the responses to a connection's Produce requests in order. Its goroutine starts at the first one.
type acknowledger struct {
	queue  chan *pendingAck
	unsent sync.WaitGroup
	task   sync.WaitGroup
}

func (q *acknowledger) add(c *conn, a *pendingAck) {
	if q.queue == nil {
		q.queue = make(chan *pendingAck, maxPendingAcks)
		q.task.Go(func() { q.run(c) })
	}
	q.unsent.Add(1)
	q.queue <- a
}

func (q *acknowledger) run(c *conn) {
	var out []byte
	var unconfirmed unconfirmedBatches
	for a := range q.queue {
		select {
		case <-a.finished:
			for _, r := range a.sequenced {
				*r.code = unconfirmed.report(r.id, *r.code)
			}
			if !a.silent {
				out = appendResponse(out[:0], a.correlationID, a.response)
				if err := c.write(out); err != nil {
					c.logClose(err)
					c.abort()
				}
			}
		case <-c.ctx.Done():
			c.abort() // a later response must not take the place of this one
		}
		if a.bytes > 0 {
			c.session.ReleaseResponse(a.bytes)
			out = nil
		}
		c.svc.UnsentAcks.Add(-1)
		q.unsent.Done()
	}
}

// flush waits until all responses are sent or the connection has ended.
func (q *acknowledger) flush() { q.unsent.Wait() }

// close is like flush, and also ends the goroutine.
func (q *acknowledger) close() {
	if q.queue != nil {
		close(q.queue)
		q.task.Wait()
	}
}
