package quorum

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log" //nolint:depguard // hclog.Logger names it; nothing is logged through it
	"log/slog"
	"slices"

	"github.com/hashicorp/go-hclog"
)

// raftLog adapts raft's logger to slog, and lowers each message's severity by one level. Most of raft's errors only
// report an unreachable peer, and this package logs the important events itself.
type raftLog struct {
	log  *slog.Logger
	args []any
}

var _ hclog.Logger = (*raftLog)(nil)

func levelOf(l hclog.Level) slog.Level {
	switch l {
	case hclog.Error:
		return slog.LevelWarn
	case hclog.Warn:
		return slog.LevelInfo
	case hclog.Info:
		return slog.LevelDebug
	default:
		return slog.LevelDebug - 4
	}
}

func isClosedError(arg any) bool {
	err, ok := arg.(error)
	return ok && errors.Is(err, ErrClosed)
}

// Log implements hclog.Logger, as do all the methods below.
func (l *raftLog) Log(level hclog.Level, msg string, args ...any) {
	to := levelOf(level)
	if slices.ContainsFunc(args, isClosedError) { // a closing group rejects writes, which raft reports like a disk fault
		to = min(to, slog.LevelDebug)
	}
	if !l.log.Enabled(context.Background(), to) {
		return
	}
	for i, a := range args {
		if f, ok := a.(hclog.Format); ok && len(f) > 0 {
			args[i] = fmt.Sprintf(fmt.Sprint(f[0]), f[1:]...)
		}
		if i%2 == 0 && a == slog.TimeKey { // a JSON parser would take raft's duration for the line's timestamp
			args[i] = "elapsed"
		}
	}
	l.log.Log(context.Background(), to, "raft: "+msg, args...)
}

func (l *raftLog) Trace(msg string, args ...any) { l.Log(hclog.Trace, msg, args...) }
func (l *raftLog) Debug(msg string, args ...any) { l.Log(hclog.Debug, msg, args...) }
func (l *raftLog) Info(msg string, args ...any)  { l.Log(hclog.Info, msg, args...) }
func (l *raftLog) Warn(msg string, args ...any)  { l.Log(hclog.Warn, msg, args...) }
func (l *raftLog) Error(msg string, args ...any) { l.Log(hclog.Error, msg, args...) }

func (l *raftLog) enabled(level hclog.Level) bool {
	return l.log.Enabled(context.Background(), levelOf(level))
}
func (l *raftLog) IsTrace() bool { return l.enabled(hclog.Trace) }
func (l *raftLog) IsDebug() bool { return l.enabled(hclog.Debug) }
func (l *raftLog) IsInfo() bool  { return l.enabled(hclog.Info) }
func (l *raftLog) IsWarn() bool  { return l.enabled(hclog.Warn) }
func (l *raftLog) IsError() bool { return l.enabled(hclog.Error) }

func (l *raftLog) ImpliedArgs() []any { return l.args }
func (l *raftLog) With(args ...any) hclog.Logger {
	return &raftLog{log: l.log.With(args...), args: append(append([]any{}, l.args...), args...)}
}
func (l *raftLog) Name() string                   { return "raft" }
func (l *raftLog) Named(string) hclog.Logger      { return l }
func (l *raftLog) ResetNamed(string) hclog.Logger { return l }
func (l *raftLog) SetLevel(hclog.Level)           {}
func (l *raftLog) GetLevel() hclog.Level          { return hclog.NoLevel }

func (l *raftLog) StandardLogger(*hclog.StandardLoggerOptions) *log.Logger {
	return slog.NewLogLogger(l.log.Handler(), slog.LevelDebug)
}
func (l *raftLog) StandardWriter(*hclog.StandardLoggerOptions) io.Writer { return io.Discard }
