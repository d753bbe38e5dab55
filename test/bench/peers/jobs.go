package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"felix.dev/felix/client"
)

// jobWait is how long a worker's request waits for a job.
const jobWait = 20 * time.Second

var _ = register("jobs", func(f *flag.FlagSet) scenario {
	workers := f.Int("workers", 1000, "number of workers that each wait for one job, over one connection")
	jobs := f.Int("jobs", 1000, "number of jobs in each turn, published one after the previous one is acknowledged")
	repeat := f.Int("repeat", 3, "number of turns of each server")
	felix := f.String("felix", "bin/felix", "path of the felix binary")
	return func(ctx context.Context, o options) (metrics, error) {
		if min(*workers, *jobs, *repeat) < 1 {
			return nil, errors.New("--workers, --jobs and --repeat must be positive")
		}
		if err := os.Unsetenv("GOGC"); err != nil { // the servers would inherit it
			return nil, err
		}
		ours, theirs := &felixJobs{felixTable: newFelixTable(*felix, false, 0)}, &natsJobs{}
		defer ours.stop()
		defer theirs.stop()
		if err := errors.Join(ours.start(ctx, o), theirs.start(ctx, o)); err != nil {
			return nil, err
		}
		ctx, cancel := context.WithCancel(ctx)
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		queues := []*jobQueue{{name: "felix", jobServer: ours}, {name: "nats", jobServer: theirs}}
		for _, q := range queues {
			q.done = make(chan error)
			for range *workers {
				running.Go(func() { q.runWorker(ctx) })
			}
		}
		time.Sleep(o.warmup)
		for range *repeat {
			for _, q := range queues {
				if err := q.takeTurn(ctx, *jobs, make([]byte, o.size)); err != nil {
					return nil, fmt.Errorf("%s: %w", q.name, err)
				}
			}
			slices.Reverse(queues)
		}
		m := metrics{}
		for _, q := range queues {
			slices.Sort(q.turns)
			m[q.name+".broker_cpu_us_per_job"] = q.turns[len(q.turns)/2]
		}
		return m, nil
	}
})

// jobServer is a stream that syncs each record, with one consumer group.
type jobServer interface {
	submit(ctx context.Context, job []byte) error
	// work waits for up to jobWait for a job, and acknowledges it.
	work(context.Context) (found bool, err error)
	usage() (usage, error)
}

type jobQueue struct {
	jobServer
	name  string
	done  chan error // receives the result of each job
	turns []float64  // the server's CPU microseconds for each job
}

func (q *jobQueue) runWorker(ctx context.Context) {
	for ctx.Err() == nil {
		if found, err := q.work(ctx); found || err != nil {
			select {
			case q.done <- err:
			case <-ctx.Done():
			}
		}
	}
}

func (q *jobQueue) takeTurn(ctx context.Context, jobs int, job []byte) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	before, err := q.usage()
	for i := 0; i < jobs && err == nil; i++ {
		if err = q.submit(ctx, job); err != nil {
			break
		}
		select {
		case err = <-q.done:
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	after, afterErr := q.usage()
	q.turns = append(q.turns, float64((after.CPU-before.CPU).Microseconds())/float64(jobs))
	return errors.Join(err, afterErr)
}

type felixJobs struct {
	*felixTable
	group *client.Group
}

func (s *felixJobs) start(ctx context.Context, o options) error {
	if err := s.felixTable.start(ctx, o); err != nil {
		return err
	}
	c, err := s.connect(ctx)
	if err == nil {
		s.group = c.Group(keyedStream, "g")
	}
	return err
}

func (s *felixJobs) submit(ctx context.Context, job []byte) error {
	_, err := s.publisher.Publish(ctx, client.Message{Payload: job})
	return errors.Join(err, s.publisher.Flush(ctx))
}

func (s *felixJobs) work(ctx context.Context) (bool, error) {
	jobs, err := s.group.Poll(ctx, 0, client.PollOptions{MaxRecords: 1, Wait: jobWait})
	if len(jobs) == 0 {
		return false, err
	}
	return true, s.group.Ack(ctx, jobs[0])
}

type natsJobs struct {
	natsSubjects
	js       jetstream.JetStream
	consumer jetstream.Consumer
}

func (s *natsJobs) start(ctx context.Context, o options) (err error) {
	if s.deployment, err = startJetStream(ctx, o); err != nil {
		return err
	}
	if s.js, err = s.connectJetStream(); err != nil {
		return err
	}
	if _, err = s.js.CreateStream(ctx, jetstream.StreamConfig{Name: streamName}); err != nil {
		return err
	}
	workers, err := s.connectJetStream()
	if err == nil {
		s.consumer, err = workers.CreateConsumer(ctx, streamName, jetstream.ConsumerConfig{Durable: "g", MaxWaiting: 100_000})
	}
	return err
}

func (s *natsJobs) submit(ctx context.Context, job []byte) error {
	_, err := s.js.Publish(ctx, streamName, job)
	return err
}

func (s *natsJobs) work(ctx context.Context) (bool, error) {
	waiting, cancel := context.WithTimeout(ctx, jobWait)
	defer cancel()
	jobs, err := s.consumer.Fetch(1, jetstream.FetchContext(waiting))
	if err != nil {
		return false, err
	}
	if job, ok := <-jobs.Messages(); ok {
		return true, job.DoubleAck(ctx)
	}
	if err := jobs.Error(); !errors.Is(err, context.DeadlineExceeded) {
		return false, err
	}
	return false, nil
}
