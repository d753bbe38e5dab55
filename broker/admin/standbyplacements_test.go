package admin

import (
	"encoding/json"
	"strings"
	"testing"

	"felix.dev/felix/broker/wire"
)

func TestPlacementsAreDroppedOnlyForAReleaseThatLacksThem(t *testing.T) {
	for body, want := range map[string]bool{`{"placements":[]}`: true, `{"other":[]}`: false, `{}`: false} {
		released := json.NewDecoder(strings.NewReader(body))
		released.DisallowUnknownFields()
		err := released.Decode(&struct{}{})
		l := SourceLayout{Placements: make([]wire.KeyPlacement, 1)}
		if got := l.dropPlacements(err); got != want || (l.Placements == nil) != want {
			t.Errorf("dropPlacements(%v): got %t and placements %v, want %t", err, got, l.Placements, want)
		}
		if l.dropPlacements(err) {
			t.Errorf("second dropPlacements(%v): got true, want false, which ends the retries", err)
		}
	}
}
