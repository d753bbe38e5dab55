package metrics

import (
	"errors"
	"fmt"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// Metrics contains the metrics of each data path component. New sets all fields.
type Metrics struct {
	Sessions      Sessions
	Publish       Publish
	Forward       Forward
	Quorum        Quorum
	Replica       Replica
	Moves         Moves
	Egress        Egress
	Subscriptions Subscriptions
	Log           Log
	Network       Network
	Kubernetes    Kubernetes
	Postgres      Postgres
	Relay         Relay
	Kafka         Kafka

	memory *memoryCollector // nil before CollectMemory
	reg    prometheus.Registerer
	build  *prometheus.GaugeVec
}

// New creates the metrics and registers them with reg. If reg is nil, they work but are not exported. An error means
// that a name is already registered.
func New(reg prometheus.Registerer) (*Metrics, error) {
	b := &builder{}
	m := &Metrics{
		Sessions:      newSessions(b),
		Publish:       newPublish(b),
		Forward:       newForward(b),
		Quorum:        newQuorum(b),
		Replica:       newReplica(b),
		Moves:         newMoves(b),
		Egress:        newEgress(b),
		Subscriptions: newSubscriptions(b),
		Log:           newLog(b),
		Network:       newNetwork(b),
		Kubernetes:    newKubernetes(b),
		Postgres:      newPostgres(b),
		Relay:         newRelay(b),
		Kafka:         newKafka(b),
		reg:           reg,
	}
	m.build = prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "felix_build_info", Help: "Always 1. The labels identify the build.",
	}, []string{"version", "revision", "go_version"})
	b.add(m.build)
	if err := register(reg, b.collectors...); err != nil {
		return nil, err
	}
	return m, nil
}

// validLabel replaces invalid UTF-8, for which WithLabelValues panics.
func validLabel(value string) string { return strings.ToValidUTF8(value, "\uFFFD") }

// SetBuild sets the labels of felix_build_info.
func (m *Metrics) SetBuild(version, revision, goVersion string) {
	m.build.Reset()
	m.build.WithLabelValues(validLabel(version), validLabel(revision), validLabel(goVersion)).Set(1)
}

// Collect registers a collector that reads src at each scrape.
func (m *Metrics) Collect(src Source, cfg CollectorConfig) error {
	return register(m.reg, newCollector(src, cfg))
}

func register(reg prometheus.Registerer, all ...prometheus.Collector) error {
	if reg == nil {
		return nil
	}
	var errs []error
	for _, c := range all {
		if err := reg.Register(c); err != nil {
			errs = append(errs, fmt.Errorf("metrics: register: %w", err))
		}
	}
	return errors.Join(errs...)
}

type builder struct {
	collectors []prometheus.Collector
}

func (b *builder) add(c prometheus.Collector) { b.collectors = append(b.collectors, c) }

func (b *builder) counter(name, help string) prometheus.Counter {
	c := prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	b.add(c)
	return c
}

func (b *builder) gauge(name, help string) prometheus.Gauge {
	g := prometheus.NewGauge(prometheus.GaugeOpts{Name: name, Help: help})
	b.add(g)
	return g
}

func (b *builder) latencyHistogram(name, help string) prometheus.Histogram {
	h := prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: name, Help: help,
		// 50 µs to 26 s covers everything from an in-memory append to a stalled disk.
		Buckets: prometheus.ExponentialBuckets(50e-6, 2, 20),
	})
	b.add(h)
	return h
}
