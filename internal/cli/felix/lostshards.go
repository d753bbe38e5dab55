package felix

import (
	"context"
	"errors"
	"fmt"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/copy/lostshard"
	"felix.dev/felix/internal/text/term"
)

const (
	// cancelWindow is the time that a user has to interrupt a command after a warning.
	cancelWindow = 10 * time.Second
	// lostShardsTimeout limits the description of a stream that is about to be deleted. It exceeds the time for which a
	// broker waits for the status of remote shards.
	lostShardsTimeout = 5 * time.Second
)

// warnBeforeDeletion warns about the lost shards of streams or caches. A failed lookup does not prevent the deletion,
// which the broker also logs.
func (a *app) warnBeforeDeletion(ctx context.Context, q adminClient, names ...admin.Name) error {
	var warnings []string
	for _, name := range names {
		st, err := describeEntry(ctx, q, name)
		if err != nil && !errors.As(err, new(*admin.Error)) {
			warnings = append(warnings, fmt.Sprintf("could not check for lost shards, which cannot return after the deletion: %v", err))
			break // the broker does not respond
		}
		if warning := lostshard.Warning(&st, formatStream(name.Namespace, name.Stream), "the deletion"); warning != "" {
			warnings = append(warnings, warning)
		}
	}
	return a.warnAndPause(ctx, warnings, term.IsTerminal(a.env.Stderr))
}

func describeEntry(ctx context.Context, q adminClient, name admin.Name) (admin.Stream, error) {
	ctx, cancel := context.WithTimeout(ctx, lostShardsTimeout)
	defer cancel()
	if !name.IsCache() {
		return q.Stream(ctx, name)
	}
	cache, err := q.Cache(ctx, name.CacheName())
	return cache.Entry(), err
}

// warnBeforeUpdate warns if a change adds shards to a stream that has lost shards.
func (a *app) warnBeforeUpdate(ctx context.Context, st *admin.Stream, change *admin.StreamChange) error {
	addsShards := change.Shards != nil && *change.Shards > st.Spec.Shards
	warning := lostshard.Warning(st, formatStream(st.Spec.Namespace, st.Spec.Stream), "shards are added")
	if !addsShards || warning == "" {
		return nil
	}
	return a.warnAndPause(ctx, []string{warning}, term.IsTerminal(a.env.Stderr))
}

// warnAndPause prints the warnings, and lets a user at a terminal interrupt the command. It does not prompt, because
// that would block a script that runs in a terminal.
func (a *app) warnAndPause(ctx context.Context, warnings []string, terminal bool) error {
	a.printWarnings(warnings)
	if len(warnings) == 0 || !terminal {
		return nil
	}
	fmt.Fprintf(a.env.Stderr, "continuing in %s; press Ctrl-C to cancel\n", cancelWindow)
	if sleep.For(ctx, cancelWindow) != nil {
		return &interruptedError{"interrupted; nothing was changed"}
	}
	return nil
}
