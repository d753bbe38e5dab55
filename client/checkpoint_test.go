package client

import (
	"slices"
	"strings"
	"testing"
)

func TestParseCheckpoint(t *testing.T) {
	const valid = "42~90,,7@kqdmtbsh"
	for text, want := range map[string]string{valid: valid, "\ufeff " + valid + "\r\n": valid, " \n": "", "7": "7"} {
		if got, err := ParseCheckpoint(text); err != nil || got.String() != want || got.IsZero() != (want == "") {
			t.Errorf("parse %q: got %q, %v; want %q", text, got, err, want)
		}
	}
	for _, text := range []string{"latest", "-1", "1, 2", "1~", "~1", "1@", "1@kqdmtbs", "1@aaaaaaaa", "18446744073709551616", strings.Repeat(",", maxCheckpointShards)} {
		cp := Checkpoint{valid}
		if err := cp.UnmarshalText([]byte(text)); err == nil || cp.String() != valid {
			t.Errorf("unmarshal %.30q: got %.30q, %v; want an error and no change", text, cp, err)
		}
	}
}

func FuzzParseCheckpoint(f *testing.F) {
	for _, seed := range []string{"42~90,,7@kqdmtbsh", "5~3", "\ufeff1\r\n", "@kqdmtbsh"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		cp, err := ParseCheckpoint(text)
		if err != nil {
			return
		}
		want, _ := cp.progress()
		got, ok := want.checkpoint().progress()
		// A horizon at or below its offset has no effect, so the text can omit it.
		same := func(a, b Start) bool {
			return a.kind == b.kind && a.offset == b.offset && (a.horizon == 0) == (b.horizon == 0) &&
				max(a.horizon.Offset(), a.offset) == max(b.horizon.Offset(), b.offset)
		}
		if !ok || got.tag != want.tag || !slices.EqualFunc(got.starts, want.starts, same) {
			t.Errorf("format and parse %q: got %+v, %v; want %+v", text, got, ok, want)
		}
	})
}
