package main

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	subject  = "bench"
	stampLen = 8
	timeout  = time.Minute
)

type subscriber struct {
	received  atomic.Int64
	latencies []time.Duration // of a paced load
}

// load is a publisher and its subscribers. Their connections last until the process exits.
type load struct {
	options
	epoch       time.Time
	publisher   *nats.Conn
	subscribers []*subscriber
	sent        int64
}

func newLoad(o options, connect func() (*nats.Conn, error)) (*load, error) {
	publisher, err := connect()
	if err != nil {
		return nil, err
	}
	l := &load{options: o, epoch: time.Now(), publisher: publisher}
	for i := range o.fanout {
		conn, err := connect()
		if err == nil {
			err = l.subscribe(conn)
		}
		if err != nil {
			return nil, fmt.Errorf("subscriber %d: %w", i, err)
		}
	}
	return l, nil
}

func (l *load) subscribe(conn *nats.Conn) error {
	s := &subscriber{}
	l.subscribers = append(l.subscribers, s)
	_, err := conn.Subscribe(subject, func(m *nats.Msg) {
		if l.rate > 0 {
			s.latencies = append(s.latencies, time.Since(l.epoch)-time.Duration(binary.BigEndian.Uint64(m.Data)))
		}
		s.received.Add(1)
	})
	if err != nil {
		return err
	}
	return conn.Flush()
}

// run publishes for d, waits for all deliveries and returns the number of records published.
func (l *load) run(d time.Duration) (records int, err error) {
	payload := make([]byte, l.size)
	_, _ = rand.Read(payload) // never fails
	step := int64(max(16, l.window/l.size) / 4)
	for start := time.Now(); time.Since(start) < d; {
		binary.BigEndian.PutUint64(payload, uint64(time.Since(l.epoch)))
		if err := l.publisher.Publish(subject, payload); err != nil {
			return 0, err
		}
		records++
		l.sent++
		if l.rate > 0 {
			time.Sleep(time.Duration(records)*time.Second/time.Duration(l.rate) - time.Since(start))
		} else if l.sent%step == 0 {
			if err := l.await(l.sent - 3*step); err != nil {
				return 0, err
			}
		}
	}
	return records, l.await(l.sent)
}

// await blocks until every subscriber has received n records.
func (l *load) await(n int64) error {
	deadline := time.Now().Add(timeout)
	for i, s := range l.subscribers {
		for s.received.Load() < n {
			if time.Now().After(deadline) {
				return fmt.Errorf("subscriber %d received %d of %d records", i, s.received.Load(), n)
			}
			time.Sleep(200 * time.Microsecond)
		}
	}
	return nil
}

// medianLatency covers the last n records of all subscribers.
func (l *load) medianLatency(n int) time.Duration {
	var all []time.Duration
	for _, s := range l.subscribers {
		all = append(all, s.latencies[len(s.latencies)-n:]...)
	}
	slices.Sort(all)
	return all[len(all)/2]
}
