package tcpmux

import (
	"testing"
	"time"
)

func TestClientWindowGrowsOnlyForFastReaderOnLongLink(t *testing.T) {
	const ms = time.Millisecond
	for name, tt := range map[string]struct {
		unread          int64
		sinceGrant, rtt time.Duration
		want            bool
	}{
		"long link":        {0, 100 * ms, 100 * ms, true},
		"local link":       {0, ms, ms, false},
		"slow publisher":   {0, 300 * ms, 100 * ms, false},
		"reader is behind": {384 << 10, 100 * ms, 100 * ms, false},
	} {
		w := window{size: 512 << 10, unread: tt.unread}
		if got := w.limitsThroughput(clientSide, tt.sinceGrant, tt.rtt); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
