package admin

import (
	"strings"
	"testing"
	"time"
)

func TestDiscardWarnings(t *testing.T) {
	sized := func(shards uint32, maxBytes int64, onFull string) StreamSpec {
		return StreamSpec{Shards: shards, Retention: Retention{MaxBytes: maxBytes, OnFull: onFull}}
	}
	aged := func(d time.Duration) StreamSpec { return StreamSpec{Retention: Retention{MaxAge: Duration(d)}} }
	ring := func(n int64) StreamSpec { return StreamSpec{Durability: "Memory", TailBytes: n} }
	stored := Shard{LogBytes: 1000, TailBytes: 1000, NextOffset: 5}
	for name, test := range map[string]struct {
		before, after StreamSpec
		shard         Shard
		want          string
	}{
		"first size limit": {sized(1, 0, ""), sized(1, 500, ""), stored, "at most 500 bytes"},
		"records fit":      {sized(1, 0, ""), sized(1, 1000, ""), stored, ""},
		"remote shard":     {sized(1, 0, ""), sized(1, 1000, ""), Shard{Owner: "n2"}, "at most 1000 bytes"},
		"raised size":      {sized(1, 500, ""), sized(1, 600, ""), stored, ""},
		"added shards":     {sized(1, 1000, ""), sized(4, 1000, ""), stored, "among 4 shards"},
		"same share":       {sized(1, 900, ""), sized(4, 3600, ""), stored, ""},
		"RejectNew":        {sized(1, 0, ""), sized(1, 500, "RejectNew"), stored, ""},
		"to DropOldest":    {sized(1, 500, "RejectNew"), sized(1, 500, ""), stored, "at most 500 bytes"},
		"lowered age":      {aged(time.Hour), aged(time.Second), stored, "older than 1s"},
		"removed age":      {aged(time.Hour), aged(0), stored, ""},
		"empty stream":     {aged(0), aged(time.Second), Shard{LogBytes: 64}, ""},
		"smaller ring":     {ring(0), ring(500), stored, "at most 500 bytes"},
		"default ring":     {ring(1 << 30), ring(0), stored, "default tail size"},
	} {
		got := strings.Join(discardWarnings(&Stream{Spec: test.before, Shards: []Shard{test.shard}}, &Stream{Spec: test.after}), "; ")
		if !strings.Contains(got, test.want) || (got == "") != (test.want == "") {
			t.Errorf("%s: %q, want %q", name, got, test.want)
		}
	}
}
