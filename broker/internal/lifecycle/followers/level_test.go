package followers

import (
	"slices"
	"testing"
	"time"

	"felix.dev/felix/broker/internal/service"
)

// The service detects this interface at run time, and levels no replicas without it.
var _ service.Levelers = (*Service)(nil)

// level runs a leveler on each replica for an hour. assign returns the replica at which a subscriber resumes. level returns
// the number of moves and the time of the last one.
func level(counts []int, assign func(from int) int) (moves int, last time.Duration) {
	levelers := make([]leveler, len(counts))
	for at := time.Duration(0); at < time.Hour; at += 2 * time.Second {
		seen := slices.Clone(counts)
		for i := range levelers {
			others := slices.Delete(slices.Clone(seen), i, i+1)
			for range levelers[i].step(time.Unix(0, 0).Add(at), seen[i], others, defaultSpreadThreshold) {
				counts[i]--
				counts[assign(i)]++
				moves, last = moves+1, at
			}
		}
	}
	return moves, last
}

func TestLevelerSpreadsACrowdAndStops(t *testing.T) {
	for _, counts := range [][]int{{150, 150, 0}, {75, 75, 150}, {0, 5000, 5000}, {900, 0, 0}, {500, 500, 500, 500, 0}, {110, 100, 90}} {
		before, total, needed := slices.Clone(counts), 0, 0
		for _, n := range counts {
			total += n
		}
		for _, n := range counts {
			needed += max(n-total/len(counts), 0)
		}
		moves, last := level(counts, func(int) int { return slices.Index(counts, slices.Min(counts)) })
		if most := slices.Max(counts); most-slices.Min(counts) > most/levelTolerance || moves > needed || last > 30*time.Second {
			t.Errorf("level %v: got %v after %d moves in %v, want level counts after at most %d in 30s", before, counts, moves, last, needed)
		}
	}
}

func TestLevelerGivesUpIfMovesDoNotHelp(t *testing.T) {
	for name, assign := range map[string]func(int) int{
		"subscribers return to their zone":  func(from int) int { return from },
		"subscribers reach only the leader": func(int) int { return 0 },
	} {
		if moves, _ := level([]int{5000, 5000, 0}, assign); moves != 2*3*50 {
			t.Errorf("%s: got %d moves, want three batches of 50 from each of two replicas", name, moves)
		}
	}
}

func TestLevelerStaysStoppedIfAReplicaMissesAResponse(t *testing.T) {
	var l leveler
	moves := 0
	for step := range 1800 {
		others := []int{5000, 0}
		if step%10 == 9 {
			others = others[1:]
		}
		moves += l.step(time.Unix(2*int64(step), 0), 5000, others, defaultSpreadThreshold)
	}
	if moves > 4*50 {
		t.Errorf("moves that do not help: got %d, want at most four batches of 50", moves)
	}
}
