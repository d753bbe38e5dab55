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

// replicatedWorkload is a load of keyed JSON records on a new topic with three replicas.
type replicatedWorkload struct {
	name        string // prefix of its metrics
	codec       kgo.CompressionCodec
	rate        int     // records per second; 0 saturates
	warmupShare float64 // as in kafkaWorkload
}

var replicatedWorkloads = []replicatedWorkload{
	{"paced", kgo.ZstdCompression(), 5000, 0.6},
	{"zstd", kgo.ZstdCompression(), 0, 0.25},
	{"plain", kgo.NoCompression(), 0, 0.15},
}

// replicatedBench measures workloads on one cluster.
type replicatedBench struct {
	kafkaCluster

	partitions, repeats int
	fsync               bool
	profile             string
}

var _ = register("kafka-replicated", func(f *flag.FlagSet) scenario {
	var b replicatedBench
	felix := f.String("felix", "", "path of the felix binary; if empty, Apache Kafka is measured")
	jars := f.String("jars", "bin/kafka/kafka-4", "directory of Apache Kafka's jars, from test/interop/kafka/install.sh")
	f.IntVar(&b.partitions, "partitions", 12, "number of partitions")
	f.IntVar(&b.repeats, "repeats", 3, "number of measurements of each workload, whose medians are reported")
	f.BoolVar(&b.fsync, "fsync", false, "create topics with flush.messages=1; Felix always syncs")
	f.BoolVar(&b.peerTLS, "peer-tls", false, "make Apache Kafka replicate over TLS; Felix always does")
	f.StringVar(&b.profile, "profile", "", "record the brokers with perf, in this file with the workload's name appended")
	only := regexp.MustCompile("")
	f.TextVar(only, "only", only, "run only workloads whose name matches this regular expression")
	return func(ctx context.Context, o options) (metrics, error) {
		workloads := slices.DeleteFunc(slices.Clone(replicatedWorkloads), func(w replicatedWorkload) bool { return !only.MatchString(w.name) })
		if b.partitions < 1 || b.repeats < 1 || len(workloads) == 0 {
			return nil, errors.New("--partitions and --repeats must be positive, and --only must match paced, zstd or plain")
		}
		defer debug.SetGCPercent(debug.SetGCPercent(generatorGCPercent))
		defer b.stop()
		if err := b.start(ctx, o.dir, *felix, *jars); err != nil {
			return nil, err
		}
		return b.medians(ctx, o, workloads)
	}
})

// medians measures the workloads in turn. The warm-up has two passes, because a new kind of request makes the JVM
// discard compiled code.
func (b *replicatedBench) medians(ctx context.Context, o options, workloads []replicatedWorkload) (metrics, error) {
	for _, w := range slices.Repeat(workloads, 2) {
		if o.warmup == 0 {
			break
		}
		if _, err := b.run(ctx, w, time.Duration(w.warmupShare*float64(o.warmup)/2), 0); err != nil {
			return nil, fmt.Errorf("warm up %s: %w", w.name, err)
		}
	}
	samples := map[string][]float64{}
	for _, w := range slices.Repeat(workloads, b.repeats) {
		m, err := b.run(ctx, w, o.duration/4, o.duration)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", w.name, err)
		}
		for key, value := range m {
			samples[w.name+"."+key] = append(samples[w.name+"."+key], value)
		}
	}
	all := metrics{}
	for key, values := range samples {
		slices.Sort(values)
		all[key] = (values[(b.repeats-1)/2] + values[b.repeats/2]) / 2
		if b.repeats > 1 {
			all[key+".least"], all[key+".most"] = values[0], values[b.repeats-1]
		}
	}
	return all, nil
}

// run applies the workload to a new topic for leadIn, and then measures it unless duration is 0.
func (b *replicatedBench) run(ctx context.Context, w replicatedWorkload, leadIn, duration time.Duration) (_ metrics, err error) {
	t := b.newTopic()
	if err := t.create(ctx, b.partitions, clusterSize, b.fsync); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, t.delete(ctx)) }()
	load, err := connectOrders(ctx, t, b.partitions, w)
	if err != nil {
		return nil, err
	}
	if _, err := load.run(leadIn); err != nil || duration == 0 {
		return nil, err
	}
	if b.profile != "" {
		stop, err := b.startProfile(ctx, b.profile+"."+w.name)
		if err != nil {
			return nil, err
		}
		defer stop()
	}
	before, beforeErr := b.counters(ctx, t.name)
	r, err := load.run(duration)
	after, afterErr := b.counters(ctx, t.name)
	records, payload, jit := float64(r.records), float64(r.payloadBytes), after.jit-before.jit
	m := metrics{
		"msgs_per_s":               records / r.elapsed.Seconds(),
		"broker_cpu_us_per_record": float64((after.cpu - before.cpu - jit).Microseconds()) / records,
		"jit_cpu_s":                jit.Seconds(),
		"io_syscalls_per_record":   float64(after.syscalls-before.syscalls) / records,
		"stored_per_byte":          float64(after.stored-before.stored) / clusterSize / payload,
		"written_per_byte":         float64(after.written-before.written) / clusterSize / payload,
		"fetched_per_byte":         float64(r.fetchedBytes) / orderConsumers / payload,
	}
	if grown := func(name string) float64 { return after.felix[name] - before.felix[name] }; len(b.adminAddrs) > 0 {
		m["forwarded_share"] = grown("felix_forwarded_publishes_total") / max(grown("felix_publish_requests_total"), 1)
		m["proxied_share"] = grown("felix_relay_records_total") / records
	}
	m.addPercentiles("_us", r.latencies)
	return m, errors.Join(err, beforeErr, afterErr)
}
