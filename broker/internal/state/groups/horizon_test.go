package groups

import (
	"encoding/hex"
	"strings"
	"testing"
)

func TestHeaderStoresItsHorizonUntilTheCursorReachesIt(t *testing.T) {
	zeros := strings.Repeat("00", 26)
	for cursor, golden := range map[uint64]string{4: "020409" + zeros + "05", 5: "020509" + zeros} {
		if got := hex.EncodeToString((&header{next: 9, horizon: 5}).encode(cursor)); got != golden {
			t.Errorf("encode at cursor %d: got %s, want %s", cursor, got, golden)
		}
	}
}

func TestUnreadHorizonNeedsNoNewField(t *testing.T) {
	stored := (&header{next: 9, horizon: unreadHorizon, controls: []span{{10, 11}}}).encode(9)
	if got, want := hex.EncodeToString(stored), "020909"+strings.Repeat("00", 24)+"0200000a0b00"; got != want {
		t.Errorf("encode: got %s, want %s", got, want)
	}
	if got, err := decodeHeader(stored); err != nil || got.horizon != unreadHorizon || len(got.controls) != 1 {
		t.Errorf("decode: got %+v and %v, want the unread horizon and one span", got, err)
	}
}
