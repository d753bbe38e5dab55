package groups

import (
	"encoding/hex"
	"slices"
	"strings"
	"testing"
)

func TestHeaderStoresItsHorizonUntilTheCursorReachesIt(t *testing.T) {
	zeros := strings.Repeat("00", 26)
	for cursor, golden := range map[uint64]string{4: "020409" + zeros + "05", 5: "020509" + zeros} {
		if got := hex.EncodeToString((&header{next: 9, horizon: 5, compactedAtStart: 5}).encode(cursor)); got != golden {
			t.Errorf("encode at cursor %d: got %s, want %s", cursor, got, golden)
		}
	}
}

func TestUnreadHorizonNeedsNoNewField(t *testing.T) {
	stored := (&header{next: 9, horizon: unreadHorizon, compactedAtStart: unreadHorizon, controls: []span{{10, 11}}}).encode(9)
	if got, want := hex.EncodeToString(stored), "020909"+strings.Repeat("00", 24)+"0200000a0b00"; got != want {
		t.Errorf("encode: got %s, want %s", got, want)
	}
	if got, err := decodeHeader(stored); err != nil || got.horizon != unreadHorizon || len(got.controls) != 1 {
		t.Errorf("decode: got %+v and %v, want the unread horizon and one span", got, err)
	}
}

func TestHeaderStoresTheCompactedOffsetAsAnEmptySpan(t *testing.T) {
	h := header{next: 3, horizon: unreadHorizon, compactedAtStart: 7, controls: []span{{4, 5}, {6, 9}, {12, 13}}}
	got, err := decodeHeader(h.encode(3))
	if err != nil || got.horizon != h.horizon || got.compactedAtStart != 7 || !slices.Equal(got.controls, h.controls) {
		t.Errorf("decode: got %+v, %v; want %+v", got, err, h)
	}

	// An earlier release takes the markers for control records.
	earlier := group{header: header{controls: h.storedControls(3)}}
	earlier.at.between = func(from, to uint64) uint64 { return to - min(from, to) }
	if got := earlier.recordsBetween(3, 20); got != 12 {
		t.Errorf("records between the stored spans %v: got %d, want 12", earlier.controls, got)
	}
}

func TestHeaderOfAnEarlierReleaseStartsItsLossesAtTheHorizon(t *testing.T) {
	zeros := strings.Repeat("00", 24)
	for golden, want := range map[string]uint64{"020409" + zeros + "000005": 5, "020409" + zeros + "01000000": unreadHorizon} {
		stored, _ := hex.DecodeString(golden)
		if h, err := decodeHeader(stored); err != nil || h.compactedAtStart != want {
			t.Errorf("decode %s: got %d, %v; want %d", golden, h.compactedAtStart, err, want)
		}
	}
}
