package logvalue

import (
	"log/slog"
	"testing"
)

func TestValuesSurviveOtherValuesAndDerivedLoggers(t *testing.T) {
	type wrapped struct{ slog.Handler }
	log := Wrap(Attach(slog.New(slog.DiscardHandler), "text"), func(h slog.Handler) slog.Handler { return wrapped{h} })
	log = Attach(log, 7).With(slog.Int("shard", 1)).WithGroup("raft")
	if text, number, missing := From[string](log), From[int](log), From[error](log); text != "text" || number != 7 || missing != nil {
		t.Errorf(`From: got %q, %d and %v, want "text", 7 and nil`, text, number, missing)
	}
}
