package memory

import "testing"

func TestFairShare(t *testing.T) {
	for _, of := range []struct {
		sizes []int64
		total int64
		want  int64
	}{
		{[]int64{10, 10}, 10, 5},
		{[]int64{1, 9, 30}, 20, 10},
		{[]int64{30, 1, 9}, 12, 5},
		{[]int64{100}, 7, 7},
		{[]int64{5, 5, 5}, 0, 0},
	} {
		got := FairShare(of.sizes, of.total)
		left := int64(0)
		for _, n := range of.sizes {
			left += min(n, got)
		}
		if got != of.want || left > of.total {
			t.Errorf("%v of %d: %d, which leaves %d", of.sizes, of.total, got, left)
		}
	}
}
