package clients

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

const incompleteText = "first copy is incomplete"

// refillFrom creates an empty standby as a mirror does. It replaces the stream s if replace is set.
func (s *httpSite) refillFrom(source *httpSite, replace bool) {
	s.t.Helper()
	if replace {
		testkit.Must(s.t, s.core.Admin().DeleteStream(s.t.Context(), brokertest.Named("s")))
	}
	req, err := admin.NewStandbyRequest(source.streamInfo())
	testkit.Must(s.t, err)
	req.Incomplete = true
	_, err = s.core.Admin().CreateStandby(s.t.Context(), req)
	testkit.Must(s.t, err)
}

// completeCopy copies every shard, and removes the mark as a mirror does.
func (s *httpSite) completeCopy(source *httpSite) {
	s.t.Helper()
	for shard := range source.streamInfo().Spec.Shards {
		s.copyFrom(source, shard)
	}
	st := s.streamInfo()
	_, err := s.core.Admin().UpdateStandby(s.t.Context(), brokertest.Named("s"), admin.StandbyUpdate{Incarnation: st.Incarnation, Epoch: st.Mirror.Epoch, RoleReason: new("")})
	testkit.Must(s.t, err)
}

// wantValueError requires Client.Value to fail without a deadline of its caller.
func (s *httpSite) wantValueError(key, text string) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	_, found, err := s.at.Client().Value(ctx, brokertest.StreamOf("s"), []byte(key))
	if !errors.Is(err, client.ErrRetryable) || !strings.Contains(fmt.Sprint(err), text) {
		s.t.Errorf("read the value of %s: got %v, found %v; want a retryable error with %q", key, err, found, text)
	}
}

func TestIncompleteStandbyHasNoCurrentValues(t *testing.T) {
	testkit.Long(t)
	for _, shards := range []uint32{1, 3} {
		t.Run(fmt.Sprint(shards, " shards"), func(t *testing.T) {
			eachHTTPSite(t, func(t *testing.T, s *httpSite) {
				source := s.addSource("Durable")
				if source.storeWords("a=1 b=1"); shards > 1 {
					source.growTo(2)
					source.storeInShard(0, "b=1") // any shard can now have a key's latest record
					source.storeInShard(1, "b=1")
					source.growTo(shards)
				}
				source.storeWords("a=2")
				s.refillFrom(source, false)
				s.wantValueError("b", incompleteText)
				s.check("GET "+streamURL+"value?key=b", "", http.StatusServiceUnavailable, incompleteText)
				s.check("GET "+streamURL+"events?latest_per_key=true", "", http.StatusServiceUnavailable, incompleteText)
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				_, err := s.at.Client().OpenTable(ctx, brokertest.StreamOf("s"), client.TableConfig{})
				if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(fmt.Sprint(err), incompleteText) {
					t.Errorf("open a table: got %v, want a timeout with %q", err, incompleteText)
				}

				sub, err := s.at.Client().Subscribe(t.Context(), brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.Earliest()})
				testkit.Must(t, err)
				defer func() { _ = sub.Close() }()
				s.copyFrom(source, 0)
				if e, err := sub.Next(brokertest.Bounded(t)); err != nil || string(e.Payload) != "1" {
					t.Errorf("subscribe during the copy: got %q, %v; want the first record", e.Payload, err)
				}
				s.check("GET "+streamURL+"value?key=b", "", http.StatusServiceUnavailable, incompleteText)

				s.completeCopy(source)
				s.check("GET "+streamURL+"value?key=a", "", http.StatusOK, "2")
				s.watchTable(s.at.Client(), client.TableConfig{}).want("a=2 b=1", "a=2 b=1")
			})
		})
	}
}

func TestIncompleteStandbyHasCurrentValuesAfterAForcedPromotion(t *testing.T) {
	eachHTTPSite(t, func(_ *testing.T, s *httpSite) {
		source := s.addSource("Durable")
		source.storeWords("a=1")
		s.refillFrom(source, false)
		s.copyFrom(source, 0)
		s.wantValueError("a", incompleteText)
		s.forcePromotion()
		s.watchTable(s.at.Client(), client.TableConfig{}).want("a=1", "a=1")
	})
}

func TestGoTableStaysUnsyncedWhileADrillIsUndone(t *testing.T) {
	testkit.Long(t)
	for name, connected := range map[string]bool{"connected": true, "resumes at the drill's offset": false} {
		t.Run(name, func(t *testing.T) {
			eachHTTPSite(t, func(_ *testing.T, s *httpSite) {
				source := s.addSource("Durable")
				source.storeWords("a=1 b=1")
				s.refillFrom(source, false)
				s.completeCopy(source)
				s.forcePromotion()
				s.storeWords("b=2 drill=1")
				host := s.c.Net.Host("table")
				table := s.watchTable(s.at.Client(func(cfg *client.Config) { cfg.Network = host }), client.TableConfig{})
				table.want("a=1 b=2 drill=1", "a=1 b=2 drill=1")
				if !connected {
					s.c.Net.Cut("table", s.at.Name)
					time.Sleep(2 * time.Minute)
				}
				s.refillFrom(source, true)
				s.c.Net.Heal("table", s.at.Name)
				table.wantStale("a=1 b=2 drill=1")
				s.completeCopy(source)
				time.Sleep(time.Minute)
				table.want("a=1 b=1", "b=1 drill")
			})
		})
	}
}

func TestReadsOnALaggingStandbyNameTheirCause(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := newHTTPSite(t, brokertest.WithHTTP)
		source := s.addSource("Durable")
		s.createStandbyOf(source, "Durable")
		source.growTo(2)
		source.produceInTurn(0, 0, 1)
		source.growTo(3)
		s.copyFrom(source)
		s.wantValueError("k", "the standby has not copied the records")
		s.check("GET "+streamURL+"value?key=k", "", http.StatusServiceUnavailable, "the standby has not copied the records")

		for offset, want := range map[uint64]string{1: "has not copied the requested offset", 1798988202000001: "if it is from a drill"} {
			_, err := s.at.Client().Subscribe(t.Context(), brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.At(offset), NoReconnect: true})
			if !errors.Is(err, client.ErrRetryable) || !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("subscribe at %d: got %v, want a retryable error with %q", offset, err, want)
			}
		}
	})
}
