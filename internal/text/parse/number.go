package parse

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
)

// ErrAmbiguous is returned for a number such as 2.000, which means 2 or 2000 depending on the locale.
var ErrAmbiguous = errors.New("is ambiguous")

var (
	errInteger   = errors.New("expected an integer such as 1000")
	errSize      = errors.New("expected a size such as 65536, 64KiB or 1.5GiB")
	errLargeSize = errors.New("expected a size below 8 EiB")

	leadingZeros = regexp.MustCompile(`^([+-]?)0[0_]*([0-9])`)
	// ambiguousThousands matches a number whose point may be a thousands separator, as in German.
	ambiguousThousands = regexp.MustCompile(`^([+-]?[1-9][0-9]{0,2})\.([0-9]{3})$`)
	sizeSuffix         = regexp.MustCompile(`\s*(?:([kmgt])(ib|i|b)?|b)$`)
)

// Int parses an integer such as 1000, 1_000, 1e3 or 0x3e8. A leading zero does not select octal.
func Int(text string) (int64, error) {
	if err := checkThousands(strings.TrimSpace(text)); err != nil {
		return 0, err
	}
	text = leadingZeros.ReplaceAllString(strings.TrimSpace(text), "$1$2")
	if n, err := strconv.ParseInt(text, 0, 64); err == nil {
		return n, nil
	}
	const exact = 1 << 53 // float64 represents all integers below this value exactly
	f, err := strconv.ParseFloat(text, 64)
	if err != nil || f != math.Trunc(f) || math.Abs(f) >= exact {
		return 0, errInteger
	}
	return int64(f), nil
}

func checkThousands(text string) error {
	if m := ambiguousThousands.FindStringSubmatch(text); m != nil {
		return fmt.Errorf("%s %w: write %s%s or %s, without a point", text, ErrAmbiguous, m[1], m[2], m[1])
	}
	return nil
}

// Size parses a number of bytes. KB, MB, GB and TB are powers of 1000. K, Ki, KiB and the corresponding larger units
// are powers of 1024. Units are case-insensitive.
func Size(text string) (int64, error) {
	if n, err := Int(text); err == nil && n >= 0 {
		return n, nil
	}
	number, factor := strings.ToLower(strings.TrimSpace(text)), 1.0
	if m := sizeSuffix.FindStringSubmatch(number); m != nil {
		number = strings.TrimSuffix(number, m[0])
		base := 1024.0
		if m[2] == "b" {
			base = 1000
		}
		factor = math.Pow(base, float64(strings.Index(" kmgt", m[1])))
	}
	if err := checkThousands(number); err != nil && factor == 1 { // with a unit such as MiB, 1.500 is read as a fraction
		return 0, err
	}
	f, err := strconv.ParseFloat(number, 64)
	f *= factor
	if err == nil && f >= math.MaxInt64 {
		return 0, errLargeSize
	}
	// Reject sizes below one byte, which would round to 0 and so mean no limit.
	if inRange := f == 0 || f >= 1; err != nil || !inRange {
		return 0, errSize
	}
	return int64(f), nil
}
