package clients

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// storeWords publishes each word of the form key=value in order. A word without a value is a tombstone.
func (s *httpSite) storeWords(words string) {
	s.t.Helper()
	c := s.core.Client()
	for word := range strings.FieldsSeq(words) {
		key, value, ok := strings.Cut(word, "=")
		time.Sleep(time.Millisecond)
		_, err := c.Publish(brokertest.Bounded(s.t), brokertest.StreamOf("s"), client.Message{Key: []byte(key), Payload: []byte(value), Tombstone: !ok})
		testkit.Must(s.t, err)
	}
	testkit.Must(s.t, c.Close())
	if s.at != s.core {
		time.Sleep(100 * time.Millisecond) // for the relay
	}
}

// storeInShard is like storeWords for one word, in a shard that the publisher selects.
func (s *httpSite) storeInShard(shard uint32, word string) {
	s.t.Helper()
	key, value, ok := strings.Cut(word, "=")
	var payload []byte
	if ok {
		payload = []byte(value)
	}
	time.Sleep(time.Millisecond)
	publishToShard(s.t, s.core.Client(), shard, key, payload)
	time.Sleep(100 * time.Millisecond)
}

func wordOf(e client.Event) string {
	if e.Metadata.Tombstone() {
		return string(e.Metadata.Key)
	}
	return fmt.Sprintf("%s=%s", e.Metadata.Key, e.Payload)
}

func roundsFrom(start client.Start) client.StreamConfig {
	return client.StreamConfig{SubscribeConfig: client.SubscribeConfig{Start: start, LatestPerKey: true}}
}

// readWords reads to the end, or only the first limit events if limit is positive.
func (s *httpSite) readWords(cfg client.StreamConfig, limit int) (words []string, _ client.Checkpoint, _ error) {
	cfg.ToEnd, cfg.Metadata = true, true
	sub, err := s.at.Client().SubscribeAll(brokertest.Bounded(s.t), brokertest.StreamOf("s"), cfg)
	if err != nil {
		return nil, client.Checkpoint{}, err
	}
	defer func() { _ = sub.Close() }()
	for limit <= 0 || len(words) < limit {
		e, err := sub.Next(brokertest.Bounded(s.t))
		if errors.Is(err, client.ErrEndReached) {
			break
		}
		if err != nil {
			return words, sub.Checkpoint(), err
		}
		words = append(words, wordOf(e.Event))
	}
	return words, sub.Checkpoint(), nil
}

// wantWords reads to the end, and compares the events in any order.
func (s *httpSite) wantWords(cfg client.StreamConfig, want string) client.Checkpoint {
	s.t.Helper()
	words, cp, err := s.readWords(cfg, 0)
	if slices.Sort(words); err != nil || strings.Join(words, " ") != want {
		s.t.Fatalf("read from %v and the checkpoint %q: got %v, %v; want [%s]", cfg.Start, cfg.Checkpoint, words, err, want)
	}
	return cp
}

func TestGoSubscriptionReportsRounds(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 1)
		s.storeWords("a=1 b=1 a=2 b")
		var got []string
		cfg := roundsFrom(client.Earliest()).SubscribeConfig
		cfg.Metadata, cfg.OnRound = true, func(position uint64) { got = append(got, fmt.Sprint("end", position)) }
		sub, err := s.at.Client().Subscribe(t.Context(), brokertest.StreamOf("s"), cfg)
		testkit.Must(t, err)
		for i := range 3 {
			if i == 2 {
				s.storeWords("c=1")
			}
			e, err := sub.Next(brokertest.Bounded(t))
			testkit.Must(t, err)
			got = append(got, wordOf(e))
		}
		if want := []string{"a=2", "b", "end4", "c=1"}; !slices.Equal(got, want) {
			t.Errorf("read events: got %v, want %v", got, want)
		}

		for start, want := range map[client.Start]string{client.Earliest(): "3 records to 5", client.Latest(): "0 records to 5"} {
			cfg.Start = start
			sub, err = s.at.Client().Subscribe(t.Context(), brokertest.StreamOf("s"), cfg)
			testkit.Must(t, err)
			records := uint32(0)
			for ended := false; !ended; {
				frames, err := sub.NextFrames(brokertest.Bounded(t))
				testkit.Must(t, err)
				for _, f := range frames {
					records, ended = records+f.Records.Count, f.Records.Count == 0
				}
			}
			if got := fmt.Sprint(records, " records to ", sub.Position()); got != want {
				t.Errorf("read the frames of a round from %v: got %s, want %s", start, got, want)
			}
		}
	})
}

func TestGoSyncedFollowsTheHistoryOfAllShards(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 4)
		s.storeWords("a=1 b=1 a=2")
		for latestPerKey, stored := range map[bool]int{false: 3, true: 2} {
			var returned int
			var at []int
			cfg := roundsFrom(client.Earliest())
			cfg.LatestPerKey, cfg.OnSynced = latestPerKey, func() { at = append(at, returned) }
			sub := brokertest.SubscribeAll(t, s.at.Client(), cfg)
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			for _, err := sub.Next(ctx); err == nil; _, err = sub.Next(ctx) {
				returned++
			}
			if cancel(); !slices.Equal(at, []int{stored}) {
				t.Errorf("OnSynced with LatestPerKey=%v: got calls after %v events, want one after %d", latestPerKey, at, stored)
			}
		}
	})
}

// After an interruption, a stored record's successor is beyond the offset at which the first round would have ended.
func TestGoToEndCompletesAnInterruptedRound(t *testing.T) {
	for name, change := range map[string]func(*httpSite){"restart": func(*httpSite) {}, "added shards": func(s *httpSite) { s.growTo(3) }} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				s := newHTTPSite(t)
				s.create("Durable", 2)
				const keys = 24
				write := func(value string) {
					for i := range keys {
						s.storeWords(fmt.Sprint("k", i, "=", value, strings.Repeat("x", 16<<10)))
					}
				}
				write("1")
				cfg := roundsFrom(client.Earliest())
				cfg.ToEnd, cfg.Metadata = true, true
				sub := brokertest.SubscribeAll(t, s.core.Client(func(cfg *client.Config) { cfg.StreamWindow = 16 << 10 }), cfg)
				time.Sleep(time.Second)
				change(s)
				write("2")
				s.core.Stop()
				s.core.Start()
				got := map[string]byte{}
				e, err := sub.Next(brokertest.Bounded(t))
				for ; err == nil; e, err = sub.Next(brokertest.Bounded(t)) {
					got[string(e.Metadata.Key)] = e.Payload[0]
				}
				if values := string(slices.Collect(maps.Values(got))); !errors.Is(err, client.ErrEndReached) || values != strings.Repeat("2", keys) {
					t.Errorf("read to the end: got the values %s and %v, want the second value of %d keys", values, err, keys)
				}
			})
		})
	}
}

func TestGoRoundsDiscardOlderRecordsOfOtherShards(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 4)
		s.storeInShard(3, "a=1")
		s.storeInShard(0, "a")
		s.storeInShard(2, "b=1")
		s.storeInShard(1, "b=2")
		cfg := roundsFrom(client.Earliest())
		words, cp, err := s.readWords(cfg, 0)
		if slices.Index(words, "a=1") > slices.Index(words, "a") || slices.Index(words, "b=1") > slices.Index(words, "b=2") || err != nil {
			t.Errorf("read to the end: got %v, %v; want each key's newest record last", words, err)
		}

		// A live subscriber can have this checkpoint, because shards 0 and 1 were ahead of the others.
		_, tag, _ := strings.Cut(cp.String(), "@")
		cfg.Checkpoint, err = client.ParseCheckpoint("1,1,0,0@" + tag)
		testkit.Must(t, err)
		if end := s.wantWords(cfg, ""); end != cp {
			t.Errorf("continue past the older records: got the checkpoint %s, want %s", end, cp)
		}

		cfg.MaxRankBytes = 100
		if _, _, err := s.readWords(cfg, 0); !isLimitExceeded(err) {
			t.Errorf("continue with memory for one key: got %v, want limit_exceeded", err)
		}
	})
}

func isLimitExceeded(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && e.Code == wire.CodeLimitExceeded
}

func TestGoRoundsOfARoutedStreamNeedNoRanks(t *testing.T) {
	eachHTTPSite(t, func(_ *testing.T, s *httpSite) {
		s.create("Durable", 2)
		s.storeWords("a=1 b=1 c=1 d=1")
		cfg := roundsFrom(client.Earliest())
		cfg.MaxRankBytes = 1
		s.wantWords(cfg, "a=1 b=1 c=1 d=1")
	})
}

// The times are simulated, so they do not depend on the host.
func TestGoSlowSubscriberReceivesFreshValues(t *testing.T) {
	testkit.Long(t)
	for _, tt := range []struct {
		transport client.Transport
		shards    uint32
	}{{client.TransportQUIC, 1}, {client.TransportTCP, 1}, {client.TransportTCP, 4}} {
		t.Run(fmt.Sprint(tt.transport, tt.shards), func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				s := newHTTPSite(t)
				s.create("Memory", tt.shards)
				c := s.core.Client(func(cfg *client.Config) { cfg.Transport = tt.transport })
				p, err := c.NewPublisher(brokertest.StreamOf("s"), client.PublisherConfig{})
				testkit.Must(t, err)
				ctx, stop := context.WithCancel(t.Context())
				var publishing sync.WaitGroup
				defer publishing.Wait()
				defer stop()
				publishing.Go(func() {
					for i := 0; ctx.Err() == nil; i++ {
						m := client.Message{Key: fmt.Append(nil, "k", i%100), Payload: fmt.Appendf(nil, "%050d", time.Now().UnixNano())}
						if _, err := p.Publish(ctx, m); err != nil && ctx.Err() == nil {
							t.Errorf("publish: %v", err)
							return
						}
						if i%40 == 39 {
							time.Sleep(20 * time.Millisecond)
						}
					}
				})
				cfg := roundsFrom(client.Earliest())
				cfg.Metadata, cfg.OnLost = true, func(err error) { t.Errorf("got the interruption %v, want none", err) }
				sub, written := brokertest.SubscribeAll(t, c, cfg), map[string]time.Time{}
				oldestWhileReading := func(d, pause time.Duration) (oldest time.Duration) {
					for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(pause) {
						e, err := sub.Next(brokertest.Bounded(t))
						testkit.Must(t, err)
						nanos, err := strconv.ParseInt(string(e.Payload), 10, 64)
						testkit.Must(t, err)
						if before, ok := written[string(e.Metadata.Key)]; ok {
							oldest = max(oldest, time.Since(before))
						}
						written[string(e.Metadata.Key)] = time.Unix(0, nanos)
					}
					return oldest
				}
				oldestWhileReading(time.Second, 0)
				slow := oldestWhileReading(10*time.Second, 5*time.Millisecond)
				oldestWhileReading(3*time.Second, 0)
				fast := oldestWhileReading(time.Second, 0)
				if t.Logf("oldest value: %v while slow, %v afterwards", slow, fast); slow > 3*time.Second || fast > 200*time.Millisecond {
					t.Errorf("oldest value: got %v at 200 records/s and %v at full speed, want at most 3s and 200ms", slow, fast)
				}
			})
		})
	}
}

func TestGoValue(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		key := keyVisiting(map[uint32]uint32{4: 3})
		c := s.at.Client(func(cfg *client.Config) { cfg.Token = s.c.Mint("stream.read:key:dev/default/s/" + key) })
		want := func(word string) {
			t.Helper()
			e, found, err := c.Value(brokertest.Bounded(t), brokertest.StreamOf("s"), []byte(key))
			if err != nil || found != (word != "") || found && wordOf(e.Event) != word {
				t.Fatalf("Value: got %q, %v, %v; want %q", e.Payload, found, err, word)
			}
		}
		if _, _, err := s.core.Client().Value(t.Context(), brokertest.StreamOf("s"), []byte(key)); !errors.Is(err, client.ErrNotFound) {
			t.Errorf("Value of a missing stream: got %v, want not found", err)
		}
		s.create("Durable", 1)
		want("")
		s.storeWords(key + "=1 " + key + "= other=1")
		want(key + "=")
		s.growTo(4)
		want(key + "=")
		s.storeWords(key + "=2")
		want(key + "=2")
		s.storeInShard(1, key+"=3")
		want(key + "=3")
		s.storeWords(key)
		want("")
		if _, _, err := c.Value(t.Context(), brokertest.StreamOf("s"), []byte("other")); !errors.Is(err, client.ErrForbidden) {
			t.Errorf("Value of another key: got %v, want forbidden", err)
		}
	})
}

// The subscriber falls behind, but the broker can no longer replace the buffered rounds.
func TestGoSlowSubscriberKeepsRoundsThatItCannotReadAgain(t *testing.T) {
	remove := func(s *httpSite) {
		testkit.Must(s.t, s.core.Broker().Admin().DeleteStream(s.t.Context(), brokertest.Named("s")))
	}
	for name, tt := range map[string]struct {
		upset func(*httpSite)
		ends  bool
	}{
		"deleted":   {remove, true},
		"recreated": {func(s *httpSite) { s.recreate(1); s.storeWords("x=1 y=1 z=1") }, true},
		"trimmed":   {func(s *httpSite) { s.trimFirstShard(3) }, false},
	} {
		for _, noReconnect := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " NoReconnect=", noReconnect), func(t *testing.T) {
				t.Parallel()
				testkit.Simulate(t, func(t *testing.T) {
					s := newHTTPSite(t)
					s.create("Durable", 1)
					sub, err := s.at.Client().Subscribe(t.Context(), brokertest.StreamOf("s"), client.SubscribeConfig{
						Start: client.Earliest(), LatestPerKey: true, Metadata: true, NoReconnect: noReconnect,
					})
					testkit.Must(t, err)
					s.storeWords("a=1 b=1 c=1")
					time.Sleep(time.Second)
					tt.upset(s)
					for _, want := range []string{"a=1", "b=1", "c=1"} {
						if e, err := sub.Next(brokertest.Bounded(t)); err != nil || wordOf(e) != want {
							t.Fatalf("read a buffered round: got %q, %v; want %s", e.Payload, err, want)
						}
						time.Sleep(time.Second)
					}
					if !tt.ends {
						return
					}
					if e, err := sub.Next(brokertest.Bounded(t)); !errors.Is(err, io.EOF) {
						t.Errorf("read past the last round: got %q, %v; want io.EOF", e.Payload, err)
					}
				})
			})
		}
	}
}

// The first round omits k=1. The recovered stream has the position within that round, but lacks k=2.
func TestGoRoundThatContinuesAcrossARecoveryReportsAGap(t *testing.T) {
	for name, lose := range map[string]func(*httpSite) (source *httpSite, recoverStream func()){
		"promotion": func(s *httpSite) (*httpSite, func()) {
			source := s.addSource("Durable")
			s.createStandbyOf(source, "Durable")
			source.storeWords("k=1 a=1 b=1")
			s.copyFrom(source, 0)
			return source, s.forcePromotion
		},
		"restore": func(s *httpSite) (*httpSite, func()) {
			s.create("Durable", 1)
			s.storeWords("k=1 a=1 b=1")
			return s, func() { s.restoreUpTo(3) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				s := newHTTPSite(t)
				source, recoverStream := lose(s)
				source.storeWords("k=2")
				var gapsFrom []uint64
				cfg := roundsFrom(client.Earliest())
				cfg.OnGap = func(from, _ uint64) { gapsFrom = append(gapsFrom, from) }
				_, cp, err := source.readWords(cfg, 1)
				testkit.Must(t, err)
				recoverStream()
				s.wantWords(cfg, "a=1 b=1 k=1")
				cfg.Checkpoint = cp
				cfg.Checkpoint = s.wantWords(cfg, "b=1")
				s.storeWords("c=1")
				if s.wantWords(cfg, "c=1"); !slices.Equal(gapsFrom, []uint64{3}) {
					t.Errorf("read from the start, and continue twice: got gaps from %v, want one from 3", gapsFrom)
				}
			})
		})
	}
}
