package pglog

import (
	"testing"

	"go.uber.org/goleak"
)

// Tests that need a database are in test/postgres.
func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
