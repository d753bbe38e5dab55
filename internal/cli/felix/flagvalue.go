package felix

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/pflag"

	"felix.dev/felix/internal/text/parse"
)

// sizeFlag is a flag value in bytes. It accepts a unit, as in 10GiB.
type sizeFlag struct{ bytes int64 }

// String implements pflag.Value.
func (s *sizeFlag) String() string { return strconv.FormatInt(s.bytes, 10) }

// Type implements pflag.Value.
func (s *sizeFlag) Type() string { return "bytes" }

// Set implements pflag.Value.
func (s *sizeFlag) Set(text string) (err error) {
	s.bytes, err = parse.Size(text)
	return err
}

// flagError shortens pflag's message for an invalid value.
func flagError(err error) error {
	if invalid, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		return fmt.Errorf("--%s %q: %w", invalid.GetFlag().Name, invalid.GetValue(), invalid.Unwrap())
	}
	return err
}
