package cputime

import (
	"testing"
	"testing/fstest"
)

func TestWaited(t *testing.T) {
	tasks := fstest.MapFS{
		"1/schedstat": {Data: []byte("900 30 7\n")}, "2/schedstat": {Data: []byte("800 12 7\n")},
		"3/stat": {}, "4/schedstat": {Data: []byte("nonsense")},
	}
	if got := waitedIn(tasks); got != 42 {
		t.Errorf("wait of all threads = %v, want 42ns", got)
	}
}
