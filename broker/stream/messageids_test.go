package stream

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
)

// withIDs returns records whose payloads are also their message IDs.
func withIDs(ids ...string) wire.Records {
	r := records(ids...)
	for _, id := range ids {
		r.Meta = r.Meta.Append(1, wire.Attributes{ID: []byte(id)})
	}
	return r
}

func numberedIDs(from, to int) (ids []string) {
	for i := from; i < to; i++ {
		ids = append(ids, strconv.Itoa(i))
	}
	return ids
}

func send(s *Shard, p Publish) <-chan Result {
	c := make(chan Result, 1)
	p.Done = func(r Result) { c <- r }
	s.Publish(&p)
	return c
}

// fakeStateLog is a fakeLog that accepts state changes, and rejects them while fail is set.
type fakeStateLog struct{ *fakeLog }

func (fakeStateLog) TakeState() *shardstate.State { return nil }

func (l fakeStateLog) CommitState(_ *shardstate.State, _ []shardstate.Change, records []seglog.Record, _ uint64) error {
	return l.Append(records)
}

func openWithState(t *testing.T, l *fakeLog) *Shard {
	t.Helper()
	s, err := Open(Config{}, func(h Hooks) (Log, error) { l.hooks = h; return fakeStateLog{l}, nil })
	testkit.Must(t, err)
	t.Cleanup(func() { l.release(); closeShard(t, s, EndShutdown) })
	return s
}

// idModel predicts the results of publishes that are stored in the order sent.
type idModel struct {
	log     []string
	offsets map[string]uint64
}

// publish returns the offset of each payload, followed by "dup" for a duplicate.
func (m *idModel) publish(payloads []string, hasIDs bool) (receipts []string) {
	for _, p := range payloads {
		if offset, known := m.offsets[p]; known && hasIDs {
			receipts = append(receipts, fmt.Sprint(offset, true))
			continue
		}
		if hasIDs {
			m.offsets[p] = uint64(len(m.log))
		}
		receipts, m.log = append(receipts, fmt.Sprint(len(m.log), false)), append(m.log, p)
	}
	return receipts
}

func receiptsOf(r Result, count int) (receipts []string) {
	for i := range uint32(count) {
		receipts = append(receipts, fmt.Sprint(r.Duplicates.Decode().Locate(r.Offset, i)))
	}
	return receipts
}

func TestPipelinedPublishesKeepTheirOrderAndStoreEachIDOnce(t *testing.T) {
	for seed := range uint64(60) {
		synctest.Test(t, func(t *testing.T) {
			rng, l := rand.New(rand.NewPCG(seed, 0)), &fakeLog{}
			var s *Shard
			switch seed % 3 {
			case 0:
				s = openWithState(t, l)
			case 1:
				s = openShard(t, Config{}, nil)
			default:
				s = openReplica(t, Config{}, newReplicaLog(0), ReplicaState{}, proposerFunc(func(s *Shard, p *Publish) {
					b := Batch{Records: p.Records, HasProducer: p.HasProducer, Producer: p.Producer, Sequence: p.Sequence}
					if p.Command != nil {
						b = Batch{Command: *p.Command}
					}
					p.Done(apply(t, s, 1, b)[0])
				}))
				s.Lead()
			}
			model := idModel{offsets: map[string]uint64{}}
			var results []<-chan Result
			var want [][]string
			var last Publish
			var lastReceipts []string
			for sequence := uint64(0); len(results) < 200; {
				payloads := make([]string, 1+rng.IntN(4))
				for i := range payloads {
					payloads[i] = strconv.Itoa(rng.IntN(150))
				}
				switch op := rng.IntN(10); {
				case op < 4:
					results, want = append(results, send(s, Publish{Records: withIDs(payloads...)})), append(want, model.publish(payloads, true))
				case op < 6:
					results, want = append(results, send(s, Publish{Records: records(payloads...)})), append(want, model.publish(payloads, false))
				case op < 8:
					if sequence == 0 || op == 6 { // otherwise the last idempotent batch is resent
						last, lastReceipts = Publish{Records: records(payloads...), HasProducer: true, Producer: 1, Sequence: sequence}, model.publish(payloads, false)
						sequence++
					}
					results, want = append(results, send(s, last)), append(want, lastReceipts)
				case op == 8:
					synctest.Wait()
				case seed%3 == 0:
					l.commit()
				}
			}
			if seed%3 == 0 {
				l.release()
			}
			for i, c := range results {
				if r := <-c; r.Err != nil || !slices.Equal(receiptsOf(r, len(want[i])), want[i]) {
					t.Fatalf("seed %d, publish %d: got %v, %v; want %v", seed, i, receiptsOf(r, len(want[i])), r.Err, want[i])
				}
			}
			var stored []string
			for _, e := range history(t, s, earliest) {
				stored = append(stored, e.Payload)
			}
			if !slices.Equal(stored, model.log) {
				t.Fatalf("seed %d: stored %v, want %v", seed, stored, model.log)
			}
		})
	}
}

func TestDuplicateIsAcknowledgedAfterItsOriginalCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &fakeLog{}
		s := openWithState(t, l)
		original := send(s, Publish{Records: withIDs("a")})
		synctest.Wait()
		duplicate := send(s, Publish{Records: withIDs("a")})
		synctest.Wait()
		if len(original)+len(duplicate) > 0 {
			t.Fatal("acknowledged before the commit")
		}
		l.commit()
		if got := append(receiptsOf(<-original, 1), receiptsOf(<-duplicate, 1)...); !slices.Equal(got, []string{"0 false", "0 true"}) {
			t.Errorf("got %v", got)
		}
	})
}

func TestFailedWriteLeavesNoMessageID(t *testing.T) {
	l := &fakeLog{auto: true, fail: seglog.ErrDiskFull}
	s := openWithState(t, l)
	if r := <-send(s, Publish{Records: withIDs("a", "a")}); r.Err == nil || r.Duplicates != "" {
		t.Fatalf("got %+v", r)
	}
	l.mu.Lock()
	l.fail = nil
	l.mu.Unlock()
	if r := <-send(s, Publish{Records: withIDs("a")}); r.Err != nil || r.Duplicates != "" || s.Mark() != 1 {
		t.Errorf("got %+v at mark %d", r, s.Mark())
	}
}

func TestFullShardAcknowledgesDuplicatesAndForgetsRejectedIDs(t *testing.T) {
	s := openReplica(t, Config{}, newReplicaLog(0), ReplicaState{}, nil)
	command := func(id string, full bool) Batch { return Batch{Command: idsCommand(withIDs(id), 10), NoRoom: full} }
	got := apply(t, s, 1, command("a", false), command("a", true), command("b", true), command("b", false))
	if got[1].Err != nil || !errors.Is(got[2].Err, ErrNoRoom) || s.Mark() != 2 {
		t.Errorf("got %+v at mark %d", got, s.Mark())
	}
}

func TestShardRemembersTheNewestIDsUpToItsLimit(t *testing.T) {
	const limit, maxBatch = 20, 7
	rng, state := rand.New(rand.NewPCG(1, 0)), (*shardstate.State)(nil)
	for next := 0; next < 500; {
		ids := numberedIDs(next, next+1+rng.IntN(maxBatch))
		command, batch := idsCommand(withIDs(ids...), limit), state.Begin()
		testkit.Must(t, batch.Run(command, shardstate.Input{Next: uint64(next)}).Err)
		if grew := batch.Memory() - state.Memory(); grew > command.Growth(nil) || command.Growth(batch.Finish()) != 0 {
			t.Fatalf("grew by %d bytes, predicted %d, and %d for a repeat", grew, command.Growth(nil), command.Growth(batch.Finish()))
		}
		state, next = batch.Finish(), next+len(ids)
		for i := max(next-limit, 0); i < next; i++ {
			if e, ok := state.Get(shardstate.TableMessageIDs, hashID([]byte(strconv.Itoa(i)))); !ok || e.Version != uint64(i) {
				t.Fatalf("after %d IDs, ID %d has offset %d, %t", next, i, e.Version, ok)
			}
		}
		if n := state.Len(shardstate.TableMessageIDs); n >= limit+maxBatch {
			t.Fatalf("%d IDs are remembered", n)
		}
	}
}

func TestIdleShardForgetsMessageIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openShard(t, Config{}, nil)
		const total = NewestMessageIDs + 3*idsPerExpiry/500*500
		for i := 0; i < total; i += 500 {
			testkit.Must(t, (<-send(s, Publish{Records: withIDs(numberedIDs(i, i+500)...)})).Err)
		}
		start := time.Now()
		for _, step := range []struct {
			age  time.Duration
			want int
		}{
			{MessageIDWindow, total},
			{MessageIDWindow + idExpiryInterval, NewestMessageIDs},
			{NewestMessageIDWindow, NewestMessageIDs},
			{NewestMessageIDWindow + idExpiryInterval, 0},
		} {
			time.Sleep(step.age - time.Since(start))
			synctest.Wait()
			if n := s.Tables().Len(shardstate.TableMessageIDs); n != step.want {
				t.Fatalf("after %v: %d IDs, want %d", step.age, n, step.want)
			}
		}
		if s.Tables().Memory() != 0 || s.idExpiry.scheduled.Load() {
			t.Errorf("%d bytes of state or a timer remain", s.Tables().Memory())
		}
	})
}

func TestMessageIDsAreRejectedWhereTheyCannotBeHonoured(t *testing.T) {
	memory := openShard(t, Config{}, nil)
	postgres, err := OpenMirror(Config{}, Mirrored{Proposer: &sink{}, History: newReplicaLog(0)})
	testkit.Must(t, err)
	defer closeShard(t, postgres, EndShutdown)
	postgres.SetStateStore(memory)
	for _, c := range []<-chan Result{send(postgres, Publish{Records: withIDs("a")}), send(memory, Publish{Records: withIDs("a"), HasProducer: true})} {
		if e, ok := errors.AsType[*Error]((<-c).Err); !ok || e.Reason != wire.ReasonMessageID || memory.Mark() != 0 {
			t.Errorf("got %v at mark %d", e, memory.Mark())
		}
	}
}

func FuzzMessageIDCommands(f *testing.F) {
	f.Add(idsCommand(withIDs("a", "b", "a"), 1).Data)
	f.Add(idCutoff{Before: 1, Max: 1}.command().Data)
	f.Fuzz(func(t *testing.T, data []byte) {
		batch := new(shardstate.State).Begin()
		for _, machine := range []shardstate.MachineID{publishWithIDsMachine, expireIDsMachine} {
			c := shardstate.Command{Machine: machine, Appends: true, Data: data}
			out := batch.Run(c, shardstate.Input{})
			if _, err := wire.ParseRegion(out.Records.Count, out.Records.AppendRegion(nil), len(out.Records.Meta) > 0); err != nil || out.Records.Meta.HasIDs() {
				t.Fatalf("machine %d: %+v, %v", machine, out, err)
			}
		}
	})
}
