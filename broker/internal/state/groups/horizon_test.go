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
