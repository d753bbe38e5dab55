package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"felix.dev/felix/client"
)

// streamsReport is the cost of many streams, summed over all brokers.
type streamsReport struct {
	Count     int     `json:"count"`
	Create    float64 `json:"create_s"`
	CreateCPU float64 `json:"create_cpu_s"`
	// The remaining fields are measured while the streams are idle.
	IdleCPU     float64 `json:"idle_cpu_percent"` // percentage of one core
	RSS         int64   `json:"rss_bytes"`
	Heap        uint64  `json:"heap_bytes"`
	Descriptors int     `json:"descriptors"`
	Goroutines  int     `json:"goroutines"`
}

// manyStreams creates the streams, publishes one record to each and leaves them idle. Only the creation is profiled.
func (b *bench) manyStreams(ctx context.Context) (*report, error) {
	return b.withTarget(ctx, func(t target) (*report, error) {
		before, err := t.usage(ctx, sampleBegin)
		if err != nil {
			return nil, err
		}
		if before == nil {
			return nil, errors.New("bench: streams: measuring a running broker requires --broker-pid")
		}
		began := time.Now()
		s, err := newSession(ctx, &b.p, t, b.progress)
		if err != nil {
			return nil, err
		}
		r, err := s.measureStreams(ctx, before, time.Since(began))
		return r, errors.Join(err, s.close())
	})
}

func (s *session) measureStreams(ctx context.Context, before *usage, took time.Duration) (*report, error) {
	created, err := s.target.usage(ctx, sampleEnd)
	if err != nil {
		return nil, err
	}
	// Skip the first streamsToVerify streams, which must stay empty until verifyStreams publishes to them.
	if err := s.publishToEach(ctx, s.streams[min(len(s.streams), streamsToVerify):]); err != nil {
		return nil, err
	}
	idle, err := s.measureIdle(ctx)
	if err != nil {
		return nil, err
	}
	r, err := s.verifyStreams(ctx)
	if r != nil {
		r.Streams = &streamsReport{
			Count: idle.Streams, Create: took.Seconds(), CreateCPU: created.CPU - before.CPU,
			IdleCPU: idle.CPU, RSS: idle.RSS, Heap: idle.Heap, Descriptors: idle.Descriptors, Goroutines: idle.Goroutines,
		}
	}
	return r, err
}

func (s *session) publishToEach(ctx context.Context, streams []client.Stream) error {
	c, err := s.dial(ctx)
	if err != nil {
		return err
	}
	payload := make([]byte, s.p.Size)
	for _, stream := range streams {
		pub, err := c.NewPublisher(stream, client.PublisherConfig{})
		if err == nil {
			_, err = pub.Publish(ctx, client.Message{Payload: payload})
			err = errors.Join(err, pub.Flush(ctx), pub.Close(ctx))
		}
		if err != nil {
			return fmt.Errorf("bench: publish to stream %v: %w", stream, err)
		}
	}
	return nil
}

func (r *streamsReport) summarize(line func(name, format string, args ...any)) {
	line("created", "%d streams in %.1f s with %.2f s of broker CPU, %.2f ms each", r.Count, r.Create, r.CreateCPU, r.CreateCPU*1000/float64(r.Count))
	line("idle", "%.2f %% of one core, RSS %s, heap %s, %d file descriptors, %d goroutines", r.IdleCPU, formatMiB(r.RSS), formatMiB(int64(r.Heap)), r.Descriptors, r.Goroutines)
}
