package seglog

import (
	"errors"
	"testing"

	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
)

func TestUnknownFeatureMarkerPreventsOpening(t *testing.T) {
	cfg := Config{FS: faultfs.New(1), Dir: "/log"}
	for _, marked := range []bool{false, true} {
		l, _, err := Open(cfg)
		testkit.Must(t, err)
		if l.Requires(FeatureState) != marked || l.Requires(FeatureMetadata) {
			t.Errorf("state %v and metadata %v, want %v and false", l.Requires(FeatureState), l.Requires(FeatureMetadata), marked)
		}
		testkit.Must(t, errors.Join(l.Require(FeatureState), l.Close()))
	}
	testkit.Must(t, cfg.FS.Rename("/log/18446744073709551615.log", pathIn(cfg.Dir, featureCount.base(), segmentSuffix)))
	if _, _, err := Open(cfg); !errors.Is(err, ErrFormat) {
		t.Errorf("got %v, want ErrFormat", err)
	}
}
