package service

import (
	"slices"
	"testing"
	"time"

	"felix.dev/felix/internal/testkit"
)

func TestPaceFollowsTheLastResponse(t *testing.T) {
	const soon, late = promptTime / 10, 5 * promptTime
	prompt, slow := pace{class: promptClass, window: 1000}, pace{class: slowClass}
	for name, tt := range map[string]struct {
		before   pace
		exchange exchange
		want     pace
	}{
		"first fetch":               {pace{}, exchange{cycle: late}, pace{}},
		"prompt read":               {slow, exchange{bytes: 100, cycle: soon}, prompt},
		"blocked write":             {prompt, exchange{bytes: 100, write: late, cycle: late}, slow},
		"pause after the write":     {prompt, exchange{bytes: 100, cycle: late}, pace{}},
		"pipelined fetch":           {prompt, exchange{bytes: 100, cycle: soon, unsent: true}, pace{}},
		"idle topic":                {prompt, exchange{cycle: late}, prompt},
		"empty response, read soon": {slow, exchange{cycle: soon}, slow},
		"starved, read soon":        {pace{}, exchange{starved: true, cycle: soon}, pace{starved: true, ready: true}},
		"slow, starved, read soon":  {slow, exchange{starved: true, cycle: soon}, pace{class: slowClass, starved: true, ready: true}},
		"starved, read late":        {pace{}, exchange{starved: true, cycle: late}, pace{class: slowClass, starved: true}},
	} {
		if got := tt.before.after(tt.exchange); got != tt.want {
			t.Errorf("%s: got %+v, want %+v", name, got, tt.want)
		}
	}
}

// In any order of fetches and reads, allowances leave a quarter of the budget free, and shrink as the budget fills.
func TestAllowancesLeaveRoomForFirstBatches(t *testing.T) {
	r := testkit.Rand(t)
	for range 200 {
		limit, held, used := 1+r.Int64N(1<<r.IntN(30)), make([]int64, 1+r.IntN(300)), int64(0)
		for range 1000 {
			i, pressure := r.IntN(len(held)), r.IntN(10) == 0
			p := pace{}.after(exchange{bytes: r.Int64N(16 << 20), cycle: time.Duration(r.Int64N(int64(2 * promptTime)))})
			used -= held[i]
			held[i] = p.allowance(limit, used, pressure)
			if fuller := p.allowance(limit, used+r.Int64N(limit), pressure); fuller < 0 || fuller > held[i] {
				t.Fatalf("allowance of %+v in a fuller budget: got %d, want 0 to %d", p, fuller, held[i])
			}
			if used += held[i]; used > limit/4*3 || held[i] > p.window && (pressure || used > limit/2) {
				t.Fatalf("allowance of %+v with pressure %t: got %d, which raises the use to %d of %d", p, pressure, held[i], used, limit)
			}
		}
	}
}

// A consumer gets back only part of the memory that it releases, so the first ones cannot keep their large responses.
func TestAllowancesAreFairOverTime(t *testing.T) {
	const limit = 32 << 20
	held, used := make([]int64, 2+testkit.Rand(t).IntN(200)), int64(0)
	total := make([]int64, len(held))
	for n := range 500 * len(held) {
		i := n % len(held)
		used -= held[i]
		held[i] = pace{class: slowClass}.allowance(limit, used, false)
		used, total[i] = used+held[i], total[i]+held[i]
	}
	if least, most := slices.Min(total), slices.Max(total); most > 2*least {
		t.Errorf("total allowances of %d consumers: got %d to %d bytes, want a factor of at most 2", len(held), least, most)
	}
}
