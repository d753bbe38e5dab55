package mirror

import (
	"fmt"
	"strings"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/format/shardstate"
)

func TestEarlierTargetReceivesBoundsUnlessTombstonesAreKept(t *testing.T) {
	earlierTarget := func(b admin.LogBounds) error {
		if b.Kept != nil {
			return &admin.Error{Code: admin.CodeInvalidRequest}
		}
		return nil
	}
	for want, ranges := range map[string][]shardstate.KeptRange{"<nil>": nil, "upgrade the target": {{From: 1, To: 2}}} {
		bounds := admin.LogBounds{Kept: shardstate.Kept{Checked: 5, Ranges: ranges}.Encode()}
		if err := sendBounds(bounds, earlierTarget); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("send bounds that keep %v: got %v, want %s", ranges, err, want)
		}
	}
}
