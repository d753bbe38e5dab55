package main

import (
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/internal/base/cgroup"
	"felix.dev/felix/internal/testkit/kafkatest"
)

const (
	slowMemoryBytes  = 512 << 20
	slowBacklogBytes = 96 << 20
	slowReceiveBytes = 64 << 10
	slowPause        = 5 * time.Second

	// The healthy consumer's records are large enough to be charged to the broker's budgets.
	healthyBytes    = 16 << 10
	healthyInterval = 5 * time.Millisecond
)

// slowBench measures a healthy Kafka consumer alone, beside slow consumers of another topic, and alone again.
type slowBench struct {
	kafkaServer

	cgroup        *cgroup.Memory
	backlog, live *kafkaTopic
	producer      *kgo.Client
	healthy       *rawConsumer
	peakBytes     int64
}

var _ = register("slow-kafka", func(f *flag.FlagSet) scenario {
	felix := f.String("felix", "bin/felix", "path of the felix binary")
	consumers := f.Int("consumers", 1000, "number of slow consumers")
	phase := f.Duration("phase", 30*time.Second, "time with the slow consumers; half of it precedes and follows without them")
	return func(ctx context.Context, o options) (_ metrics, err error) {
		if *consumers < 1 || *phase < time.Second {
			return nil, errors.New("--consumers must be positive, and --phase at least 1s")
		}
		var b slowBench
		if b.cgroup, err = cgroup.NewMemory(slowMemoryBytes); err != nil {
			return nil, err
		}
		defer func() {
			b.stop()
			err = errors.Join(err, b.cgroup.Remove())
		}()
		if err := errors.Join(os.Unsetenv("GOGC"), b.cgroup.CountSockets(), b.startInCgroup(ctx, o.dir, *felix)); err != nil {
			return nil, err
		}
		if err := b.prepare(ctx, o.size); err != nil {
			return nil, err
		}
		defer b.producer.Close()
		defer b.healthy.Close()
		return b.run(ctx, *consumers, *phase)
	}
})

// startInCgroup starts the broker through a script, because it must be in the cgroup before it reads its memory limit.
func (b *slowBench) startInCgroup(ctx context.Context, parent, felix string) error {
	felix, err := filepath.Abs(felix)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp(parent, "launcher")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }() // best-effort cleanup of a temporary directory
	script, text := filepath.Join(dir, "felix"), "#!/bin/sh\nexec"
	for _, arg := range append(b.cgroup.Launcher(), felix) {
		text += " '" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
	}
	if err := os.WriteFile(script, []byte(text+` "$@"`+"\n"), 0o700); err != nil {
		return err
	}
	return b.start(ctx, parent, script, "")
}

func (b *slowBench) prepare(ctx context.Context, recordBytes int) (err error) {
	b.backlog = b.newTopic()
	if err := b.createFelixStream(ctx, b.backlog.name, false); err != nil {
		return err
	}
	if b.live, err = b.createTopic(ctx, false, healthyBytes); err != nil {
		return err
	}
	b.producer, err = b.live.newProducer(ctx, kgo.ProducerLinger(0), kgo.MaxBufferedBytes(8<<20))
	if err != nil {
		return err
	}
	result, value := kgo.AbortingFirstErrPromise(b.producer), options{size: recordBytes}.payload()
	for range slowBacklogBytes / recordBytes {
		b.producer.Produce(ctx, &kgo.Record{Topic: b.backlog.name, Value: value}, result.Promise())
		b.backlog.produced.Add(1)
	}
	b.healthy = b.newConsumer(b.live.name, 1, func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", b.addr)
	})
	return errors.Join(result.Err(), b.command(ctx, "sync", "--file-system", ".").Run())
}

func (b *slowBench) run(ctx context.Context, consumers int, phase time.Duration) (metrics, error) {
	var alone, beside healthyResult
	if err := b.measureHealthy(ctx, phase/2, &alone); err != nil {
		return nil, err
	}
	crowdCtx, dismiss := context.WithCancel(ctx)
	crowd := make([]slowResult, consumers)
	var tasks sync.WaitGroup
	for i := range crowd {
		tasks.Go(func() { crowd[i] = b.consumeSlowly(crowdCtx, i, consumers) })
	}
	err := b.measureHealthy(ctx, phase, &beside)
	dismiss()
	if tasks.Wait(); err != nil {
		return nil, err
	}
	time.Sleep(time.Second) // the broker closes the connections
	if err := b.measureHealthy(ctx, phase/2, &alone); err != nil {
		return nil, err
	}
	m := metrics{"broker_peak_bytes": float64(b.peakBytes), "slow.disconnected": 0, "slow.without_progress": 0}
	for side, r := range map[string]*healthyResult{"alone": &alone, "beside": &beside} {
		m[side+".fetches"], m[side+".failed_fetches"] = float64(r.fetches), float64(r.failed)
		m.addPercentiles("_us."+side, r.latencies)
	}
	m["p99_ratio"] = m["p99_us.beside"] / max(m["p99_us.alone"], 1)
	var records []int64
	for _, r := range crowd {
		m["slow.disconnected"] += float64(min(r.disconnects, 1))
		m["slow.without_progress"] += float64(1 - min(r.records, 1))
		m["slow.failed_fetches"] += float64(r.failed)
		records = append(records, r.records)
	}
	slices.Sort(records)
	m["slow.median_records"] = float64(records[consumers/2])
	return m, nil
}

type healthyResult struct {
	fetches, failed int             // an empty fetch counts as failed
	latencies       []time.Duration // from the call of Produce to the end of the fetch
}

// measureHealthy produces paced records for a duration, and fetches them.
func (b *slowBench) measureHealthy(ctx context.Context, duration time.Duration, r *healthyResult) error {
	ctx, cancel := context.WithTimeout(ctx, duration+timeout)
	defer cancel()
	first, sent := b.healthy.offset, make([]atomic.Int64, duration/healthyInterval)
	began, result := time.Now(), kgo.AbortingFirstErrPromise(b.producer)
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() {
		for i := 0; i < len(sent) && ctx.Err() == nil; i++ {
			time.Sleep(time.Until(began.Add(time.Duration(i) * healthyInterval)))
			sent[i].Store(int64(time.Since(began)))
			b.producer.Produce(ctx, b.live.nextRecord(), result.Promise())
		}
	})
	tasks.Go(func() {
		for ; time.Since(began) < duration; time.Sleep(200 * time.Millisecond) {
			used, _, _ := b.cgroup.Unreclaimable() // 0 after an error
			b.peakBytes = max(b.peakBytes, used)
		}
	})
	for b.healthy.offset < first+int64(len(sent)) {
		from := b.healthy.offset
		err := b.healthy.fetch(ctx)
		if ctx.Err() != nil {
			return fmt.Errorf("the healthy consumer did not get past offset %d: %w", from, errors.Join(err, ctx.Err()))
		}
		if r.fetches++; b.healthy.offset == from {
			r.failed++
			time.Sleep(healthyInterval)
		}
		for now := time.Since(began); from < b.healthy.offset; from++ {
			r.latencies = append(r.latencies, now-time.Duration(sent[from-first].Load()))
		}
	}
	tasks.Wait()
	return result.Err()
}

type slowResult struct {
	records             int64
	failed, disconnects int // failed counts the responses with an error code
}

// consumeSlowly replays the backlog until ctx ends. The consumers start evenly within one pause, at different offsets.
func (b *slowBench) consumeSlowly(ctx context.Context, index, consumers int) (r slowResult) {
	dialer := net.Dialer{
		LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, byte(2+index%8))}, // stays below limits.connections_per_address
		Control: func(_, _ string, raw syscall.RawConn) (err error) {
			controlErr := raw.Control(func(fd uintptr) {
				err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, slowReceiveBytes)
			})
			return errors.Join(controlErr, err)
		},
	}
	first := b.backlog.produced.Load() / 2 * int64(index) / int64(consumers)
	c := b.newConsumer(b.backlog.name, first, func(ctx context.Context) (net.Conn, error) {
		conn, err := dialer.DialContext(ctx, "tcp", b.addr)
		return lateReader{conn, ctx.Done()}, err
	})
	defer c.Close()
	for pause(ctx.Done(), slowPause*time.Duration(index)/time.Duration(consumers)); ctx.Err() == nil; {
		err := c.fetch(ctx)
		if _, isCode := errors.AsType[*kerr.Error](err); isCode {
			r.failed++
		} else if err != nil && ctx.Err() == nil {
			r.disconnects++
			pause(ctx.Done(), time.Second)
		}
	}
	r.records = c.offset - first
	return r
}

func pause(canceled <-chan struct{}, d time.Duration) {
	select {
	case <-canceled:
	case <-time.After(d):
	}
}

// lateReader is a connection that pauses after it has sent a Fetch request.
type lateReader struct {
	net.Conn

	canceled <-chan struct{}
}

func (c lateReader) Write(request []byte) (int, error) {
	n, err := c.Conn.Write(request)
	if err == nil && int16(binary.BigEndian.Uint16(request[4:])) == kmsg.Fetch.Int16() {
		pause(c.canceled, slowPause)
	}
	return n, err
}

// rawConsumer fetches one partition without retries, and does not decode records.
type rawConsumer struct {
	kafkatest.Client

	topic  string
	offset int64
}

func (b *slowBench) newConsumer(topic string, offset int64, dial func(context.Context) (net.Conn, error)) *rawConsumer {
	return &rawConsumer{kafkatest.Client{Dial: dial, User: b.tenant, Token: b.token}, topic, offset}
}

// fetch sends one request, and advances the offset.
func (c *rawConsumer) fetch(ctx context.Context) error {
	const maxBytes = 50 << 20
	wanted := []kmsg.FetchRequestTopicPartition{{FetchOffset: c.offset, PartitionMaxBytes: maxBytes}}
	response, err := kafkatest.Call[*kmsg.FetchResponse](ctx, &c.Client, &kmsg.FetchRequest{
		Version: 12, ReplicaID: -1, MaxWaitMillis: 500, MinBytes: 1, MaxBytes: maxBytes,
		Topics: []kmsg.FetchRequestTopic{{Topic: c.topic, Partitions: wanted}},
	})
	if err != nil {
		return err
	}
	p := &response.Topics[0].Partitions[0]
	for rest := p.RecordBatches; len(rest) > 0; {
		var batch kmsg.RecordBatch
		if err := batch.ReadFrom(rest); err != nil {
			return err
		}
		c.offset, rest = batch.FirstOffset+int64(batch.LastOffsetDelta)+1, rest[12+batch.Length:]
	}
	return kerr.ErrorForCode(p.ErrorCode)
}
