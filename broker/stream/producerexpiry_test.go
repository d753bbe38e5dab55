package stream

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/internal/base/producermem"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

const producerShare = 32 << 10

// withProducerShare returns a configuration whose stream may use about producerShare bytes, and the budget that it charges.
func withProducerShare(finalized bool) (Config, *memory.Budget) {
	budget := memory.New(20*producerShare, nil)
	return Config{ProducerMemory: producermem.NewPool(budget), ProducerExpiry: func() bool { return finalized }}, budget
}

// sendBatch publishes b, waits for any cutoff, and returns the offset or the reason of the rejection.
func sendBatch(s *Shard, b Batch) string {
	done := make(chan Result, 1)
	s.Publish(&Publish{Records: b.Records, HasProducer: true, Producer: b.Producer, Sequence: b.Sequence, Done: func(r Result) { done <- r }})
	r := <-done
	synctest.Wait()
	if e, ok := errors.AsType[*Error](r.Err); ok {
		return e.Reason
	}
	return strings.TrimSuffix(outcomeOf(r), " <nil>")
}

func expectBatch(t *testing.T, s *Shard, b Batch, want any) {
	t.Helper()
	if got := sendBatch(s, b); got != fmt.Sprint(want) {
		t.Fatalf("publish sequence %d of producer %d: got %s, want %v", b.Sequence, b.Producer, got, want)
	}
}

func TestIdleProducersShrinkAndCanContinue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, budget := withProducerShare(true)
		s := openShard(t, cfg, &fakeLog{auto: true})
		for i := range uint64(10 * dedupWindow) {
			expectBatch(t, s, produced(i/dedupWindow, i%dedupWindow, "x"), i)
		}
		for id := range uint64(20) {
			expectBatch(t, s, numbered(id, 0, 0, 1, wire.RecordSequence), s.Mark())
		}
		time.Sleep(producerWindowTime)
		expectBatch(t, s, produced(0, 0, "x"), 0)
		before := budget.Used(memory.Producers)
		time.Sleep(2 * producerExpiryTime)
		if after := budget.Used(memory.Producers); before < 10<<10 || after != 0 {
			t.Errorf("charge before and after the expiry: got %d and %d, want at least 10 KiB and 0", before, after)
		}
		expectBatch(t, s, produced(0, 0, "x"), SequenceExpired)
		expectBatch(t, s, produced(0, dedupWindow-1, "x"), dedupWindow-1)
		expectBatch(t, s, produced(0, dedupWindow, "x"), s.Mark())
		expectBatch(t, s, numbered(0, 0, 1, 1, wire.RecordSequence), s.Mark())
	})
}

func TestFullProducerShareRejectsNewProducersInsteadOfDuplicating(t *testing.T) {
	for name, c := range map[string]struct {
		first           func(id uint64) Batch
		leavesTombstone bool
	}{
		"native": {func(id uint64) Batch { return produced(id, 0, "x") }, true},
		"Kafka":  {func(id uint64) Batch { return numbered(id, 0, 0, 1, wire.RecordSequence) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg, budget := withProducerShare(true)
				s := openShard(t, cfg, nil)
				id := uint64(0)
				for ; sendBatch(s, c.first(id)) != ReasonMemoryFull; id++ {
					if got := budget.Used(memory.Producers); got > producerShare*5/4 || id > producerShare {
						t.Fatalf("charge of %d admitted producers: got %d, want about %d", id, got, producerShare)
					}
				}
				time.Sleep(producerRetryTime)
				expectBatch(t, s, c.first(0), 0)
				expectBatch(t, s, c.first(id-1), id-1)
				time.Sleep(producerRetryTime)
				expectBatch(t, s, c.first(id), id)
				if c.leavesTombstone {
					expectBatch(t, s, c.first(0), UnknownProducer)
				}
				closeShard(t, s, EndShutdown)
				if got := budget.Used(memory.Producers); got != 0 {
					t.Errorf("charge of a closed shard: got %d, want 0", got)
				}
			})
		})
	}
}

// fillProducerShare sends batches from new producers until one is rejected, and returns its ID.
func fillProducerShare(t *testing.T, s *Shard, id, batches uint64) uint64 {
	t.Helper()
	for ; sendBatch(s, produced(id, 0, "x")) != ReasonMemoryFull; id++ {
		if id*producerBytes > 2*producerShare {
			t.Fatalf("publish from active producer %d: got no rejection, want %s", id, ReasonMemoryFull)
		}
		for sequence := uint64(1); sequence < batches; sequence++ {
			expectBatch(t, s, produced(id, sequence, "x"), s.Mark())
		}
	}
	return id
}

func TestActiveProducersKeepTheirLastBatchAtTheLimit(t *testing.T) {
	for _, batches := range []uint64{1, 4} {
		synctest.Test(t, func(t *testing.T) {
			cfg, _ := withProducerShare(true)
			s := openShard(t, cfg, nil)
			count := fillProducerShare(t, s, 0, batches)
			time.Sleep(producerRetryTime)
			for id := range count {
				expectBatch(t, s, produced(id, batches-1, "x"), (id+1)*batches-1)
			}
		})
	}
}

func TestWindowsOfActiveProducersAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, budget := withProducerShare(true)
		s := openShard(t, cfg, nil)
		for id := range fillProducerShare(t, s, 0, 1) {
			for sequence := uint64(1); sequence < dedupWindow/2; sequence++ {
				expectBatch(t, s, produced(id, sequence, "x"), s.Mark())
			}
		}
		if got, want := budget.Used(memory.Producers), int64(producerShare*7/4); got > want {
			t.Errorf("charge: got %d, want at most %d", got, want)
		}
		expectBatch(t, s, produced(0, 0, "x"), SequenceExpired)
	})
}

func TestShardThatOpensAtItsLimitAdmitsNewProducers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const stored = producerShare / producerBytes
		cfg, _ := withProducerShare(true)
		s := openShard(t, cfg, nil)
		for id := range uint64(stored) {
			expectBatch(t, s, produced(id, 0, "x"), id)
		}
		s.producerExpiry.start(s, s.producerExpiry.producers) // as after loading the state
		if got := fillProducerShare(t, s, stored, 1) - stored; got < stored/3 {
			t.Errorf("new producers admitted: got %d, want at least %d", got, stored/3)
		}
	})
}

func TestProducerStateKeepsItsFormatUntilFinalized(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, _ := withProducerShare(false)
		s := openShard(t, cfg, &fakeLog{auto: true})
		for id := range uint64(500) {
			expectBatch(t, s, produced(id, 0, "x"), id)
		}
		time.Sleep(3 * producerWindowTime)
		if state, _ := s.ProducerSnapshot(); state[0] != producersVersion {
			t.Errorf("version of the state: got %d, want %d", state[0], producersVersion)
		}
	})
}

// One replica restarts from its own snapshot at random moments. Cutoffs keep the tombstones.
func TestProducerCutoffsAreDeterministicAndStoreNoRetry(t *testing.T) {
	rng := rand.New(rand.NewPCG(testkit.Seed(t), 1))
	a, b := openReplica(t, Config{}, newReplicaLog(0), ReplicaState{}, nil), openReplica(t, Config{}, newReplicaLog(0), ReplicaState{}, nil)
	offsets := map[uint64][]uint64{}
	for step := range uint64(2000) {
		id := step/40 + rng.Uint64N(20)
		sequence := len(offsets[id])
		if rng.IntN(3) == 0 {
			sequence = rng.IntN(sequence + 1)
		}
		entry := []Batch{produced(id, uint64(sequence), "x")}
		if rng.IntN(30) == 0 {
			entry = append(entry, Batch{Command: producerCutoff{Windows: rng.Uint64N(a.Mark() + 1), Producers: rng.Uint64N(a.Mark() + 1)}.command()})
		}
		if rng.IntN(30) == 0 {
			testkit.Must(t, b.Restore(b.State()))
		}
		switch got, other := apply(t, a, 1, entry...)[0], apply(t, b, 1, entry...)[0]; {
		case outcomeOf(got) != outcomeOf(other):
			t.Fatalf("step %d on the restarted replica: got %s, want %s", step, outcomeOf(other), outcomeOf(got))
		case got.Err != nil:
		case sequence == len(offsets[id]):
			offsets[id] = append(offsets[id], got.Offset)
		case got.Offset != offsets[id][sequence]:
			t.Fatalf("retry in step %d: got offset %d, want %d", step, got.Offset, offsets[id][sequence])
		}
	}
	if got, want := b.State().Producers, a.State().Producers; !bytes.Equal(got, want) {
		t.Errorf("state of the restarted replica: got %x, want %x", got, want)
	}
}

func TestGoldenProducerState(t *testing.T) {
	ps := newProducers()
	ps.record(1, 0, batchInfo{0, 1, 0xa0})
	ps.record(2, 0, batchInfo{1, 200, 0xa1})
	ps.record(2, 1, batchInfo{201, 3, 0xa2})
	ps.recordNumbered(3, wire.PackRecordSequence(4, 5), batchInfo{offset: 204, count: 6})
	ps.cut(producerCutoff{Producers: 1})
	for name, got := range map[string][]byte{"producers-v3": ps.snapshot(), "producer-cutoff": producerCutoff{1, 2, 3, 4}.command().Data} {
		text, err := os.ReadFile("testdata/" + name + ".hex")
		testkit.Must(t, err)
		if want := strings.Join(strings.Fields(string(text)), ""); hex.EncodeToString(got) != want {
			t.Errorf("encode %s: got %x, want %s", name, got, want)
		}
	}
}
