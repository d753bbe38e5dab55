package stream

import (
	"errors"
	"slices"
	"testing"
)

func TestRead(t *testing.T) {
	s, lines := datedShard(t)
	done := make(chan Result, 1)
	s.StartGeneration([]byte("g"), func(r Result) { done <- r })
	<-done
	for o, next := range map[ReadOptions]uint64{
		{}: 41, {From: 1, End: 23}: 23, {From: 19, MaxRecords: 4}: 23, {From: 2, MaxBytes: 3}: 5, {MaxBytes: 1}: 1,
		{From: 40}: 41, {From: 41}: 41, {From: 7, End: 3}: 7,
	} {
		records, gotNext, err := s.Read(t.Context(), o)
		var got []string
		for _, r := range records {
			got = append(got, line(r))
		}
		if err != nil || gotNext != next || !slices.Equal(got, lines[min(o.From, 40):min(next, 40)]) {
			t.Errorf("%+v: %q, next %d, error %v", o, got, gotNext, err)
		}
	}
	_, _, err := s.Read(t.Context(), ReadOptions{From: 42})
	if e, ok := errors.AsType[*CursorError](err); !ok || e.Reason != InFuture {
		t.Errorf("read past the end: %v", err)
	}
}

func TestOffsetForTime(t *testing.T) {
	s, _ := datedShard(t)
	records, _, err := s.Read(t.Context(), ReadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for micros := int64(95); micros <= 300; micros += 5 {
		want := slices.IndexFunc(records, func(r Record) bool { return r.TimeMicros >= micros })
		offset, found, err := s.OffsetForTime(t.Context(), micros)
		if err != nil || found != (want >= 0) || found && offset != uint64(want) {
			t.Errorf("time %d: offset %d, found %t, error %v, want %d", micros, offset, found, err, want)
		}
	}
}
