package main

import (
	"io"
	"log/slog"

	"github.com/go-logr/logr"
	"k8s.io/klog/v2"
	ctrl "sigs.k8s.io/controller-runtime"
)

func newLogger(w io.Writer, o options) *slog.Logger {
	var level slog.Level
	// options.validate has already checked the level.
	_ = level.UnmarshalText([]byte(o.logLevel))
	settings := &slog.HandlerOptions{Level: level}
	if o.logFormat == "text" {
		return slog.New(slog.NewTextHandler(w, settings))
	}
	return slog.New(slog.NewJSONHandler(w, settings))
}

// setLibraryLoggers routes the logs of controller-runtime and client-go to log. Call it only once, because both
// libraries keep their logger in a global variable.
func setLibraryLoggers(log *slog.Logger) logr.Logger {
	bridge := logr.FromSlogHandler(log.Handler())
	ctrl.SetLogger(bridge)
	klog.SetLogger(bridge.WithName("client-go"))
	return bridge
}
