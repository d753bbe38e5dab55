package audit

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

func FuzzUserTextStaysText(f *testing.F) {
	for _, text := range []string{"a\n{\"audit\":true}", "\x1b[2J\u009b2J\x7f", "\u202egnp\u2028", "\xff\xc0", `" result=ok`, strings.Repeat("\x00é", 20000)} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		e := Entry{Action: text, Object: text, Subject: text, Tenant: text, ForwardedFor: text, Remote: text, Code: text, Error: text, Result: Failed}
		for range 20 {
			e.Settings.AddFields(map[string]any{text: text, "list": []string{text}})
		}
		var out bytes.Buffer
		for _, h := range []slog.Handler{slog.NewJSONHandler(&out, nil), slog.NewTextHandler(&out, nil)} {
			out.Reset()
			e.Write(t.Context(), slog.New(h))
			line := strings.TrimSuffix(out.String(), "\n")
			controls := strings.ContainsFunc(line, func(r rune) bool { return unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp) })
			if controls || !utf8.ValidString(line) || len(line) > 32<<10 || !strings.Contains(line, "failed") {
				t.Errorf("%T wrote %d bytes, want one complete line of printable text: %.300q", h, len(line), line)
			}
		}
	})
}

func TestSettings(t *testing.T) {
	var s Settings
	s.AddFields(map[string]any{
		"a": strings.Repeat("x", 1<<20), "b": "1 forged=2", "c": map[string]any{"d": uint64(1<<63 + 1), "password": "p"},
		"e": []int{1, 2}, "f": []any{map[string]string{"token": "t"}}, "omitted": 1, "unset": nil,
	}, "omitted")
	want := "a=" + strings.Repeat("x", 253) + `... b="1 forged=2" c.d=9223372036854775809 c.password=REDACTED e=1,2 f.count=1`
	if got := s.String(); got != want {
		t.Errorf("got settings %s, want %s", got, want)
	}
}

func TestAtEveryLevelPassesOnlyAuditLines(t *testing.T) {
	var out bytes.Buffer
	log := slog.New(AtEveryLevel(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelError}))).With("node", "n1")
	log.Info("audit")
	(&Entry{Action: "first", Result: Rejected}).Write(t.Context(), log)
	(&Entry{Action: "second", Result: OK}).Write(t.Context(), log)
	if _, got, _ := strings.Cut(out.String(), " "); got != "level=INFO msg=audit node=n1 audit=true action=second result=ok\n" {
		t.Errorf("got %q, want only the audit line", got)
	}
}
