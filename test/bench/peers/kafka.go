package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"regexp"
	"runtime/debug"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// generatorGCPercent is the load generator's GOGC. With the default, its small heap is collected so often that this takes
// much of the CPU time which it shares with the broker.
const generatorGCPercent = 400

// kafkaLoad runs for about the given time. It returns the number of acknowledged or delivered records, with none in
// flight.
type kafkaLoad func(time.Duration) (int, error)

// kafkaWorkload is a load on a new topic with one partition.
type kafkaWorkload struct {
	name  string // prefix of its metrics
	fsync bool
	// warmupShare is its part of the warm-up. The JVM compiles a method after a number of calls, so workloads with many
	// small requests get the most time.
	warmupShare float64
	connect     func(context.Context, *kafkaTopic) (kafkaLoad, error)
}

var kafkaWorkloads = []kafkaWorkload{
	{"groups_paced", false, 0.35, consumerGroups(100, 100)},
	{"groups_saturated", false, 0.1, consumerGroups(100, 0)},
	{"concurrent_fsync", true, 0.1, concurrentProducers(64)},
	{"concurrent", false, 0.35, concurrentProducers(64)},
	{"batched_fsync", true, 0.05, batchingProducer},
	{"batched", false, 0.05, batchingProducer},
}

var _ = register("kafka", func(f *flag.FlagSet) scenario {
	felix := f.String("felix", "", "path of the felix binary; if empty, Apache Kafka is measured")
	jars := f.String("jars", "bin/kafka/kafka-4", "directory of Apache Kafka's jars, from test/interop/kafka/install.sh")
	secure := f.Bool("tls", false, "connect with TLS, and to Felix also with SASL")
	only := regexp.MustCompile("")
	f.TextVar(only, "only", only, "run only workloads whose name matches this regular expression")
	return func(ctx context.Context, o options) (metrics, error) {
		defer debug.SetGCPercent(debug.SetGCPercent(generatorGCPercent))
		s := kafkaServer{secure: *secure}
		defer s.stop()
		if err := s.start(ctx, o.dir, *felix, *jars); err != nil {
			return nil, err
		}
		return s.measure(ctx, o, slices.DeleteFunc(slices.Clone(kafkaWorkloads), func(w kafkaWorkload) bool { return !only.MatchString(w.name) }))
	}
})

// measure warms up all workloads before it measures any, because a new kind of request makes the JVM discard compiled
// code.
func (s *kafkaServer) measure(ctx context.Context, o options, workloads []kafkaWorkload) (metrics, error) {
	for _, w := range workloads {
		if _, err := w.run(ctx, s, o.size, 0, time.Duration(w.warmupShare*float64(o.warmup))); err != nil {
			return nil, fmt.Errorf("warm up %s: %w", w.name, err)
		}
	}
	all := metrics{}
	for _, w := range workloads {
		m, err := w.run(ctx, s, o.size, o.duration/4, o.duration)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", w.name, err)
		}
		for key, value := range m {
			all[w.name+"."+key] = value
		}
	}
	peak, err := peakRSS(s.pid())
	all["all.broker_peak_rss_bytes"] = float64(peak)
	return all, err
}

// run applies the workload for leadIn, and then measures it. The broker's CPU time excludes JIT compilation, which ends
// in a long-running JVM.
func (w kafkaWorkload) run(ctx context.Context, s *kafkaServer, size int, leadIn, duration time.Duration) (_ metrics, err error) {
	t, err := s.createTopic(ctx, w.fsync, size)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, t.delete(ctx)) }()
	load, err := w.connect(ctx, t)
	if err != nil {
		return nil, err
	}
	if _, err := load(leadIn); err != nil {
		return nil, err
	}
	jitBefore := s.compilerTime()
	before, beforeErr := s.usage()
	n, err := load(duration)
	after, afterErr := s.usage()
	jit := s.compilerTime() - jitBefore
	cpu := (after.CPU - before.CPU - jit).Seconds()
	return metrics{
		"msgs_per_s": float64(n) / after.At.Sub(before.At).Seconds(), "broker_rss_bytes": float64(after.RSS),
		"broker_cpu_s": cpu, "broker_cpu_s_per_mdeliveries": cpu * 1e6 / float64(n), "jit_cpu_s": jit.Seconds(),
	}, errors.Join(err, beforeErr, afterErr, t.checkEnd(ctx))
}

// concurrentProducers is a workload of n clients that each have one record in flight.
func concurrentProducers(n int) func(context.Context, *kafkaTopic) (kafkaLoad, error) {
	return func(ctx context.Context, t *kafkaTopic) (_ kafkaLoad, err error) {
		producers := make([]*kgo.Client, n)
		for i := range producers {
			if producers[i], err = t.newProducer(ctx, kgo.ProducerLinger(0)); err != nil {
				return nil, err
			}
		}
		return func(d time.Duration) (int, error) {
			before, end := t.produced.Load(), time.Now().Add(d)
			err := inParallel(n, func(i int) (err error) {
				for err == nil && time.Now().Before(end) {
					err = producers[i].ProduceSync(ctx, t.nextRecord()).FirstErr()
				}
				return err
			})
			return int(t.produced.Load() - before), err
		}, nil
	}
}

// batchingProducer is a workload of one client that produces as fast as its buffer allows, like Kafka's
// ProducerPerformance tool.
func batchingProducer(ctx context.Context, t *kafkaTopic) (kafkaLoad, error) {
	producer, err := t.newProducer(ctx)
	return func(d time.Duration) (int, error) {
		var failure error // the client calls promises one at a time, and Flush waits for them
		promise := func(_ *kgo.Record, err error) {
			if err != nil {
				failure = err
			}
		}
		before := t.produced.Load()
		for end := time.Now().Add(d); time.Now().Before(end); {
			for range 1000 {
				producer.Produce(ctx, t.nextRecord(), promise)
			}
		}
		if err := producer.Flush(ctx); err != nil {
			return 0, err
		}
		return int(t.produced.Load() - before), failure
	}, err
}
