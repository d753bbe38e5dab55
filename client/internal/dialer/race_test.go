package dialer

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/internal/base/sleep"
)

func TestRaceDial(t *testing.T) {
	boom := errors.New("boom")
	type broker struct {
		after time.Duration
		err   error
	}
	tests := []struct {
		name      string
		brokers   []broker
		want      string // the address that won
		wantErr   error
		took      time.Duration
		discarded []string
	}{
		{"first answers", []broker{{10 * time.Millisecond, nil}, {0, nil}}, "0", nil, 10 * time.Millisecond, nil},
		{"first fails at once", []broker{{0, boom}, {10 * time.Millisecond, nil}}, "1", nil, 10 * time.Millisecond, nil},
		{"first is silent", []broker{{time.Hour, nil}, {10 * time.Millisecond, nil}}, "1", nil, 1010 * time.Millisecond, nil},
		{"first is slow and wins", []broker{{1005 * time.Millisecond, nil}, {time.Hour, nil}}, "0", nil, 1005 * time.Millisecond, nil},
		{"all fail", []broker{{time.Second, boom}, {0, boom}, {0, boom}}, "", boom, time.Second, nil},
		{"final error", []broker{{0, errFinal}, {0, nil}}, "", errFinal, 0, nil},
		{"third", []broker{{time.Hour, nil}, {time.Hour, nil}, {0, nil}}, "2", nil, 2 * time.Second, nil},
		{"loser that cannot be stopped", []broker{{-2 * time.Second, nil}, {10 * time.Millisecond, nil}}, "1", nil, 2 * time.Second, []string{"0"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var addrs, discarded []string
				for i := range tt.brokers {
					addrs = append(addrs, fmt.Sprint(i))
				}
				began := time.Now()
				got, err := Race(t.Context(), addrs, time.Second, func(ctx context.Context, addr string) (string, error) {
					var i int
					if _, err := fmt.Sscan(addr, &i); err != nil {
						return "", err
					}
					b := tt.brokers[i]
					if b.after < 0 { // ignores its context
						ctx, b.after = context.WithoutCancel(ctx), -b.after
					}
					select {
					case <-time.After(b.after):
						return addr, b.err
					case <-ctx.Done():
						return "", ctx.Err()
					}
				}, isFinal, func(addr string) { discarded = append(discarded, addr) })
				if got != tt.want || !errors.Is(err, tt.wantErr) {
					t.Errorf("got %q, error %v; want %q, %v", got, err, tt.want, tt.wantErr)
				}
				if took := time.Since(began); took != tt.took {
					t.Errorf("took %v, want %v", took, tt.took)
				}
				if diff := cmp.Diff(tt.discarded, discarded); diff != "" {
					t.Errorf("discarded (-want +got):\n%s", diff)
				}
			})
		})
	}
}

func TestRaceDialCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := Race(ctx, []string{"a", "b"}, time.Minute, func(ctx context.Context, _ string) (int, error) {
			<-ctx.Done()
			return 0, ctx.Err()
		}, isFinal, func(int) {})
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got error %v, want %v", err, context.DeadlineExceeded)
		}
	})
}

// Each of two addresses has a nested race of two attempts. The second address connects in 10 s.
func TestRaceYield(t *testing.T) {
	type attempt struct {
		yields, fails bool
		connectsAfter time.Duration
	}
	const stagger = time.Minute
	closed, refused, silent := attempt{yields: true, connectsAfter: time.Hour}, attempt{fails: true}, attempt{connectsAfter: time.Hour}
	for name, tc := range map[string]struct {
		first [2]attempt
		want  string
		took  time.Duration
	}{
		"closed, then refused":   {[2]attempt{closed, refused}, "second", 10 * time.Second},
		"refused, then closed":   {[2]attempt{refused, closed}, "second", 10 * time.Second},
		"closed, then silent":    {[2]attempt{closed, silent}, "second", stagger + 10*time.Second},
		"closed, then slow":      {[2]attempt{closed, {connectsAfter: 20 * time.Second}}, "first", 20 * time.Second},
		"closed while it starts": {[2]attempt{{yields: true, connectsAfter: time.Second}, refused}, "first", time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				attempts := map[string]attempt{"first a": tc.first[0], "first b": tc.first[1], "second a": {connectsAfter: 10 * time.Second}, "second b": refused}
				began := time.Now()
				got, err := Race(t.Context(), []string{"first", "second"}, stagger, func(ctx context.Context, addr string) (string, error) {
					return Race(ctx, []string{addr + " a", addr + " b"}, stagger, func(ctx context.Context, name string) (string, error) {
						a := attempts[name]
						if a.fails {
							return "", errors.New("refused")
						}
						if a.yields {
							yield(ctx)
						}
						return addr, sleep.For(ctx, a.connectsAfter)
					}, isFinal, func(string) {})
				}, isFinal, func(string) {})
				if took := time.Since(began); err != nil || got != tc.want || took != tc.took {
					t.Errorf("race: got %q and error %v after %v, want %q after %v", got, err, took, tc.want, tc.took)
				}
			})
		})
	}
}
