package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/kafkatest"
)

const maxValueBytes = 400

var tablePartition = kafkatest.Partition{Topic: tableStream}

// producedBatch is an acknowledged Kafka batch.
type producedBatch struct {
	count int
	forms []string // in which it was sent; "" is plain
}

// updateSource updates a few keys. It never reuses a deleted key, so no later record hides a key that returns.
type updateSource struct {
	name        string
	generations [5]int
	count       int
}

func (u *updateSource) batch(rng *rand.Rand) (updates []update) {
	for range 1 + rng.IntN(8) {
		u.count++
		slot := min(rng.IntN(len(u.generations)), rng.IntN(len(u.generations))) // the last keys live long
		next := update{key: fmt.Sprint(u.name, slot, "/", u.generations[slot]), value: fmt.Sprint(u.count, strings.Repeat("v", rng.IntN(maxValueBytes)))}
		switch n := rng.IntN(40); {
		case n == 0:
			next.key = ""
		case n < 10:
			next.value = ""
			u.generations[slot]++
		}
		updates = append(updates, next)
	}
	return updates
}

func bytesOrNil(s string) []byte {
	if s == "" {
		return nil
	}
	return []byte(s)
}

func (s *storage) acknowledge(u update, offset uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	u.offset = offset
	i, taken := slices.BinarySearchFunc(s.model.log, u, byOffset)
	if taken {
		s.t.Errorf("acknowledgement of %v: got the offset of %v, want a new offset", u, s.model.log[i])
	}
	s.model.log = slices.Insert(s.model.log, i, u)
}

func (s *storage) acknowledgedEnd() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.model.log) == 0 {
		return 0
	}
	return s.model.log[len(s.model.log)-1].offset + 1
}

// startPublisher awaits the outcome of every record, even while the writers stop.
func (s *storage) startPublisher() {
	source, rng, ctx := &updateSource{name: "native"}, s.fork(), s.t.Context()
	p, err := s.load.client.NewPublisher(clientName(tableStream), client.PublisherConfig{Idempotent: true, Linger: time.Millisecond})
	testkit.Must(s.t, err)
	s.load.writers.repeat(rng, time.Second, func(context.Context) {
		var waits []func()
		for _, u := range source.batch(rng) {
			pending, err := p.Publish(ctx, client.Message{Key: bytesOrNil(u.key), Payload: bytesOrNil(u.value), Tombstone: u.value == ""})
			waits = append(waits, func() {
				var receipt client.Receipt
				if err == nil {
					receipt, err = pending.Wait(ctx)
				}
				if err == nil {
					s.acknowledge(u, receipt.Offset)
				} else if errors.Is(err, client.ErrOutcomeUnknown) && ctx.Err() == nil {
					s.t.Errorf("publish %v: got %v, want a known outcome", u, err)
				}
			})
		}
		for _, wait := range waits {
			wait()
		}
	})
}

// startProducer repeats each batch until it is acknowledged, with another codec each time. It ignores some
// acknowledgements. It is one of the readers' tasks, so that it completes its last batch after the writers have stopped.
func (s *storage) startProducer() {
	compressors := []kgo.Compressor{nil}
	for _, codec := range []kgo.CompressionCodec{kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
		c, err := kgo.DefaultCompressor(codec)
		testkit.Must(s.t, err)
		compressors = append(compressors, c)
	}
	source := &updateSource{name: "kafka"}
	var updates []update
	var forms []string
	s.kafka.repeat(&s.load.readers, "producer", func(ctx context.Context, c *kafkatest.Client, rng *rand.Rand) error {
		s.mu.Lock()
		if updates == nil && s.load.writers.ctx.Err() == nil {
			updates, s.pending = source.batch(rng), 1
		}
		if s.mu.Unlock(); updates == nil {
			return nil
		}
		b := kafkatest.Batch{Producer: 7, Sequence: int32(source.count - len(updates)), Compressor: compressors[rng.IntN(len(compressors))]}
		for i, u := range updates {
			b.Records = append(b.Records, kafkatest.Record{Key: bytesOrNil(u.key), Value: bytesOrNil(u.value), TimeMillis: int64(1e12 - i)})
		}
		forms = append(forms, compressedForm(b.Message()))
		if plain := (kafkatest.Batch{Records: b.Records}); !s.finalized.Load() || len(b.Message().Records) > len(plain.Message().Records)-100 {
			forms = append(forms, "") // the broker stores a batch plain before finalizing, or if compression saves next to nothing
		}
		offsets, err := c.Produce(ctx, tablePartition, b)
		if len(offsets) == 0 || rng.IntN(5) == 0 {
			return err
		}
		for i, u := range updates {
			s.acknowledge(u, uint64(offsets[0])+uint64(i))
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.produced[uint64(offsets[0])] = producedBatch{len(updates), forms}
		updates, forms, s.pending = nil, nil, 0
		return nil
	})
}

func (s *storage) stopWriters() {
	s.load.writers.stop()
	s.within(syncLimit, "the Kafka producer finishes", func(context.Context) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.pending > 0 {
			return errors.New("a batch is not acknowledged")
		}
		return nil
	})
}
