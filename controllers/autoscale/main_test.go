package autoscale

import (
	"flag"
	"os"
	"testing"
)

var update = flag.Bool("update", false, "write the plots into testdata/plots.md")

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(m.Run())
}
