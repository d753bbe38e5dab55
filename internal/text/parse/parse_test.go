package parse

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"
)

func check[T comparable](t *testing.T, parse func(string) (T, error), valid map[string]T, invalid ...string) {
	t.Helper()
	for text, want := range valid {
		if got, err := parse(text); err != nil || got != want {
			t.Errorf("%q: got %v, %v, want %v", text, got, err, want)
		}
	}
	for _, text := range invalid {
		if got, err := parse(text); err == nil {
			t.Errorf("%q: got %v, want an error", text, got)
		}
	}
}

func TestInt(t *testing.T) {
	check(t, Int, map[string]int64{"0": 0, "00": 0, " -1 ": -1, "010": 10, "1_000": 1000, "1e6": 1e6, "0x1b": 27},
		"", "1.5", "1,000", "NaN", "Inf", "9223372036854775808", "10k")
}

func TestSize(t *testing.T) {
	check(t, Size, map[string]int64{
		"0": 0, "65536": 65536, "64KiB": 64 << 10, "64k": 64 << 10, "1.5GiB": 3 << 29, "10 MB": 10e6, "7b": 7,
		"1Gi": 1 << 30, "9223372036854775807": math.MaxInt64,
	}, "", "x", "-1", "KiB", "1e30", "NaN", "1 PiB", "0.5", "1,5GiB")
}

func TestThousandsSeparatorIsNotReadAsDecimalPoint(t *testing.T) {
	check(t, Int, map[string]int64{"2.0": 2, "2.00": 2, "2.000000": 2, "1000.000": 1000, "0.000": 0, "2.000e3": 2000}, "2.000", "-10.000", " 100.000 ")
	check(t, Size, map[string]int64{"1.500GiB": 3 << 29, "2.0": 2}, "2.000", "65.536", "1.500 B")
}

func TestDuration(t *testing.T) {
	check(t, Duration, map[string]time.Duration{
		"0": 0, "-1s": -time.Second, "7d": 168 * time.Hour, "1d12h": 36 * time.Hour, "1.5 Days": 36 * time.Hour,
		"2w": 336 * time.Hour, "1H 30min": 90 * time.Minute, "5 ms": 5 * time.Millisecond,
	}, "", "30", "d", "1M", "1y", "1d5", "106752d", "106751d 24h")
}

func TestOverflowIsNotReportedAsBadSyntax(t *testing.T) {
	if _, err := Duration("300000d"); !errors.Is(err, errLongDuration) {
		t.Errorf("Duration(300000d): got %v, want %v", err, errLongDuration)
	}
	if _, err := Size("99999999TB"); !errors.Is(err, errLargeSize) {
		t.Errorf("Size(99999999TB): got %v, want %v", err, errLargeSize)
	}
}

func TestEnum(t *testing.T) {
	check(t, func(s string) (string, error) { return Enum(s, "CatchUp", "jump_hash") },
		map[string]string{"catch-up": "CatchUp", "JumpHash": "jump_hash"}, "", "catch")
}

func TestPathKeepsExistingTildeDirectory(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Chdir(t.TempDir())
	if err := os.MkdirAll("./~/old", 0o700); err != nil {
		t.Fatal(err)
	}
	check(t, Path, map[string]string{"~/new": filepath.Join(home, "new"), "~/old": "~/old", "a/~": "a/~", "": ""})
}

func FuzzValuesRoundTrip(f *testing.F) {
	for _, seed := range []string{"1.5GiB", "1d 12h", "0_10", "1e3"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if n, err := Int(text); err == nil {
			check(t, Int, map[string]int64{strconv.FormatInt(n, 10): n})
		}
		if n, err := Size(text); err == nil {
			check(t, Size, map[string]int64{strconv.FormatInt(n, 10): n})
		}
		if d, err := Duration(text); err == nil {
			check(t, Duration, map[string]time.Duration{d.String(): d})
		}
	})
}
