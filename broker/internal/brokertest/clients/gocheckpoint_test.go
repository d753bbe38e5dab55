package clients

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func continuing(cp client.Checkpoint) client.StreamConfig {
	return client.StreamConfig{SubscribeConfig: client.SubscribeConfig{Checkpoint: cp}}
}

// createForgetful creates a compacted stream whose tombstones are gone after awaitPurge.
func (s *httpSite) createForgetful() {
	settings := brokertest.EagerCompaction()
	settings.TombstoneLifetime = admin.Duration(time.Second)
	brokertest.CreateStream(s.t, s.core, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable", Compaction: settings})
}

// awaitPurge waits until the broker stores exactly the given words.
func (s *httpSite) awaitPurge(want string) {
	s.t.Helper()
	var got []string
	for range 60 {
		time.Sleep(10 * time.Second)
		got, _, _ = (&httpSite{s.t, s.c, s.core, s.core}).readWords(client.StreamConfig{SubscribeConfig: client.SubscribeConfig{Start: client.Earliest()}}, 0)
		if strings.Join(got, " ") == want {
			return
		}
	}
	s.t.Fatalf("wait for compaction: got %v, want [%s]", got, want)
}

// firstWord continues a subscription to one shard, and returns its first event.
func (s *httpSite) firstWord(cfg client.StreamConfig) (string, error) {
	cfg.Metadata = true
	sub, err := s.at.Client().Subscribe(brokertest.Bounded(s.t), brokertest.StreamOf("s"), cfg.SubscribeConfig)
	if err != nil {
		return "", err
	}
	defer func() { _ = sub.Close() }()
	e, err := sub.Next(brokertest.Bounded(s.t))
	if err != nil {
		return "", err
	}
	return wordOf(e), nil
}

func TestGoCheckpointCoversExactlyTheReturnedEvents(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 2)
		s.storeWords("a=1 b=1 c=1")
		s.growTo(3)
		s.storeWords("d=1 e=1 f=1")
		for _, cfg := range []client.StreamConfig{keyedFrom(client.Earliest(), "a", "b", "c", "d", "e", "f"), roundsFrom(client.Earliest())} {
			var got []string
			for range 7 {
				words, cp, err := s.readWords(cfg, 1)
				testkit.Must(t, err)
				got, cfg.Checkpoint = append(got, words...), cp
			}
			if slices.Sort(got); strings.Join(got, " ") != "a=1 b=1 c=1 d=1 e=1 f=1" {
				t.Errorf("read one event per subscription with LatestPerKey=%v: got %v, want each record once", cfg.LatestPerKey, got)
			}
		}
	})
}

func TestGoCheckpointIsAnHTTPEventID(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 2)
		s.storeWords("a=1")
		_, id := s.follow("from", "earliest", 1)
		cp, err := client.ParseCheckpoint(id)
		testkit.Must(t, err)
		s.storeWords("b=2")
		cp = s.wantWords(continuing(cp), "b=2")
		s.storeWords("c=3")
		got, last := s.follow("from", cp.String(), 1)
		if _, tag, _ := strings.Cut(last, "@"); got != "3" || tag == "" || !strings.HasSuffix(cp.String(), "@"+tag) {
			t.Errorf("continue over HTTP from %s: got %q with the id %s, want 3 with the same tag", cp, got, last)
		}
	})
}

func TestGoCheckpointOfAReplacedStream(t *testing.T) {
	for name, tt := range map[string]struct {
		shards  uint32
		replace func(*httpSite)
	}{
		"recreated":    {1, func(s *httpSite) { s.recreate(1) }},
		"fewer shards": {3, func(s *httpSite) { s.recreate(1) }},
		"lost data":    {1, func(s *httpSite) { s.loseDisk(); s.create("Durable", 1) }},
	} {
		t.Run(name, func(t *testing.T) {
			eachHTTPSite(t, func(t *testing.T, s *httpSite) {
				s.create("Durable", tt.shards)
				s.storeWords("a=1 b=1")
				cfg := continuing(s.wantWords(roundsFrom(client.Earliest()), "a=1 b=1"))
				tt.replace(s)
				time.Sleep(time.Minute)
				for _, stored := range []string{"x=1", "x=1 y=1 z=1"} { // the second covers the checkpoint's offset
					s.storeWords(strings.TrimPrefix(stored, "x=1 "))
					var calls int
					cfg.SkipLost, cfg.OnRecreated = false, func() { calls++ }
					if got, _, err := s.readWords(cfg, 0); !errors.Is(err, client.ErrStreamRecreated) {
						t.Errorf("SubscribeAll: got %v, %v; want ErrStreamRecreated", got, err)
					}
					if got, err := s.firstWord(cfg); err == nil || tt.shards == 1 && !errors.Is(err, client.ErrStreamRecreated) {
						t.Errorf("Subscribe: got %q, %v; want ErrStreamRecreated, or an error about the shards", got, err)
					}
					cfg.SkipLost = true
					if s.wantWords(cfg, stored); calls != 1 {
						t.Errorf("SubscribeAll with SkipLost: got %d calls of OnRecreated, want 1", calls)
					}
					if got, err := s.firstWord(cfg); tt.shards == 1 && got != "x=1" {
						t.Errorf("Subscribe with SkipLost: got %q, %v; want x=1", got, err)
					}
				}
			})
		})
	}
}

func TestGoCheckpointContinuesInARestoredStream(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 1)
		s.storeWords("a=1")
		early := continuing(s.wantWords(roundsFrom(client.Earliest()), "a=1"))
		s.storeWords("b=1 c=1")
		late := continuing(s.wantWords(early, "b=1 c=1"))
		s.restoreUpTo(2)
		time.Sleep(time.Minute)
		s.storeWords("d=1")
		s.wantWords(early, "b=1 d=1")
		if _, _, err := s.readWords(late, 0); !errors.Is(err, client.ErrTooOld) {
			t.Errorf("continue at a lost offset: got %v, want too_old", err)
		}
		late.SkipLost, early.EndOnRecreated = true, true
		s.wantWords(late, "d=1")
		if got, err := s.firstWord(late); got != "d=1" {
			t.Errorf("continue one shard at a lost offset with SkipLost: got %q, %v; want d=1", got, err)
		}
		if _, _, err := s.readWords(early, 0); !errors.Is(err, client.ErrStreamRecreated) {
			t.Errorf("continue with EndOnRecreated: got %v, want ErrStreamRecreated", err)
		}
	})
}

func TestGoCheckpointReportsLostRecords(t *testing.T) {
	for reason, lose := range map[string]func(*httpSite){
		wire.CursorPurged: func(s *httpSite) { s.awaitPurge("b=1") },
		wire.CursorTooOld: func(s *httpSite) { s.trimFirstShard(2) },
	} {
		t.Run(reason, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				s := newHTTPSite(t)
				s.createForgetful()
				s.storeWords("a=1")
				cfg, quiet := continuing(s.wantWords(roundsFrom(client.Earliest()), "a=1")), keyedFrom(client.Earliest(), "q")
				quiet.Checkpoint = s.wantWords(quiet, "")
				s.storeWords("a b=1")
				quiet.Checkpoint = s.wantWords(quiet, "")
				lose(s)
				s.wantWords(quiet, "")
				_, _, err := s.readWords(cfg, 0)
				if e, ok := errors.AsType[*client.CursorError](err); !ok || e.Reason != reason || e.Recreated {
					t.Errorf("continue: got %v, want %s", err, reason)
				}
				var gaps [][2]uint64
				cfg.SkipLost, cfg.OnGap = true, func(from, to uint64) { gaps = append(gaps, [2]uint64{from, to}) }
				s.wantWords(cfg, "b=1")
				if got, err := s.firstWord(cfg); got != "b=1" || !slices.Equal(gaps, [][2]uint64{{1, 2}, {1, 2}}) {
					t.Errorf("continue twice with SkipLost: got %q, %v and the gaps %v; want b=1 and a gap from 1 to 2 each time", got, err, gaps)
				}
			})
		})
	}
}
