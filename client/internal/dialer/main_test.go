package dialer

import (
	"errors"
	"testing"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const testStagger = time.Second

var errFinal = errors.New("final")

func isFinal(err error) bool { return errors.Is(err, errFinal) }
