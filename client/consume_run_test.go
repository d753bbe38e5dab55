package client

import (
	"bytes"
	"math"
	"testing"
	"time"
)

func TestRunIsHalfASecondOfWorkForOneHandler(t *testing.T) {
	for took, want := range map[time.Duration]int{0: maxRunLength, 3 * time.Millisecond: 167, 200 * time.Millisecond: 3, time.Second: 1} {
		p := pace{concurrency: 8}
		for range 5000 {
			p.handled(took)
		}
		if got := p.runLength(3000); got != want {
			t.Errorf("run length for calls of %v: got %d, want %d", took, got, want)
		}
	}
}

func TestIsolationDoublesUpToItsLimit(t *testing.T) {
	for attempts, want := range map[uint32]time.Duration{2: minIsolation, 3: minIsolation, 5: 4 * minIsolation, math.MaxUint32: maxIsolation} {
		j := job{Delivery: Delivery{Attempts: attempts}, terms: &claimTerms{keepsBlame: true}}
		if got := j.isolationTime(); got != maxIsolation {
			t.Errorf("isolation of attempt %d at an older broker: got %v, want %v", attempts, got, maxIsolation)
		}
		j.terms.keepsBlame = false
		if got := j.isolationTime(); got != want {
			t.Errorf("isolation of attempt %d: got %v, want %v", attempts, got, want)
		}
	}
}

// Each byte is an offset, and 0xFF separates two runs.
func FuzzJoinRuns(f *testing.F) {
	for _, seed := range []string{"\x00\x02\xff\x01\x03", "\x02\x01", "\x00\x01\xff\x01\x02", "\x00\x09", "\xff"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var runs [][]uint64
		for part := range bytes.SplitSeq(b, []byte{0xFF}) {
			run := make([]uint64, len(part))
			for i, offset := range part {
				run[i] = uint64(offset)
			}
			runs = append(runs, run)
		}
		deliveries, jobs := make([]Delivery, 8), make([]job, 8)
		for i := range jobs {
			deliveries[i].Offset, jobs[i].Offset = uint64(i), uint64(i)
		}
		jobs, err := joinRuns(jobs, deliveries, runs)
		total := len(jobs)
		for _, j := range jobs {
			for i := range j.run.remaining() {
				if total++; j.run.records[i].Offset >= j.run.records[i+1].Offset {
					t.Errorf("join %v: got the run %+v, want ascending offsets", runs, j.run.records)
				}
			}
		}
		if err == nil && total != len(deliveries) {
			t.Errorf("join %v: got %d records, want %d", runs, total, len(deliveries))
		}
	})
}
