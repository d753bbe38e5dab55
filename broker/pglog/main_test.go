package pglog

import (
	"testing"

	"go.uber.org/goleak"
)

// Tests that need a database are in test/interop/postgres.
func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
