package felix

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/text/term"
)

// The values of `felix pub --overwrite`.
const (
	overwriteNone   = "none"
	overwriteAbsent = "absent"
	overwriteAll    = "all"
)

func checkOverwrite(value string) error {
	if value != overwriteNone && value != overwriteAbsent && value != overwriteAll {
		return usagef("--overwrite %q: expected none, absent or all", value)
	}
	return nil
}

const (
	// maxGuardedBytes limits the records that wait for one lookup of their keys. Each counts guardedOverhead too.
	maxGuardedBytes = 4 << 20
	guardedOverhead = 512
	// guardTimeout limits each wait for a record of the destination.
	guardTimeout = time.Minute
)

// jsonFailback marks a keyed record that `felix mirror export` has read from a compacted stream.
type jsonFailback struct {
	// Superseded is set if a later line has the same key.
	Superseded bool `json:"superseded,omitempty"`
	// DeletionsKnownUntil is the time until which the other cluster retains every tombstone that is newer than the record.
	// It is zero if there is no limit.
	DeletionsKnownUntil time.Time `json:"deletions_known_until,omitzero"`
}

// recordOrigin is where a record of the input was stored.
type recordOrigin struct {
	shard    uint32
	offset   uint64
	time     time.Time
	failback *jsonFailback
}

// failbackVerdict is what becomes of an exported record.
type failbackVerdict int

const (
	failbackPublish    failbackVerdict = iota
	failbackPresent                    // the key already has this value
	failbackNewer                      // the destination has a newer value or tombstone
	failbackUnverified                 // the destination has no record, but a tombstone can have expired
)

// judgeFailback compares an exported record with the destination's latest record of its key, which may be nil.
func judgeFailback(r inputRecord, latest *client.ShardEvent, now time.Time) failbackVerdict {
	knownUntil := r.origin.failback.DeletionsKnownUntil
	switch {
	case latest == nil && r.Tombstone, latest != nil && hasValue(latest, r):
		return failbackPresent
	case latest == nil && !knownUntil.IsZero() && now.After(knownUntil):
		return failbackUnverified
	case latest == nil:
		return failbackPublish
	}
	// The gap of a forced promotion shows, without any clock, that the destination wrote the key after the failover. That
	// write wins even if the former source accepted a later one, because the destination was production.
	afterFailover := seglog.MayHaveGap(r.origin.offset, latest.Offset)
	written := latest.Metadata.Time
	laterInSameInstant := written.Equal(r.origin.time) && latest.Offset > r.origin.offset
	if afterFailover || written.After(r.origin.time) || laterInSameInstant {
		return failbackNewer
	}
	return failbackPublish
}

func hasValue(e *client.ShardEvent, r inputRecord) bool {
	return e.Metadata.Tombstone() == r.Tombstone && bytes.Equal(e.Payload, r.Payload)
}

// failbackGuard keeps the output of `felix mirror export` from replacing newer values.
//
// It checks at the time of the publish, because production continues while a user reviews the export. For a batch of
// keys, it subscribes to new records, reads the latest ones, and passes on the records that replace nothing newer. A
// publish has no condition on a key, so an application can still write between that read and the publish. The
// subscription then shows the application's record before the exported one, and the guard prints the replaced record.
type failbackGuard struct {
	client  *client.Client
	stream  client.Stream
	options *pubOptions
	warn    func(format string, args ...any)

	batch                []inputRecord
	keys                 map[string]bool // of the guarded records in batch
	batchBytes, keyBytes int

	// unchecked is set once the destination has refused the lookup.
	unchecked bool

	superseded, present, newer, unverified, replaced int
}

func isGuarded(r inputRecord) bool { return r.origin != nil && r.origin.failback != nil }

// filter passes the records of forEach to publish, in order, without those that it skips.
func (g *failbackGuard) filter(ctx context.Context, forEach func(func(inputRecord) error) error, publish func(inputRecord) error) error {
	var flushErr error
	flush := func() error {
		flushErr = g.flush(ctx, publish)
		return flushErr
	}
	err := forEach(func(r inputRecord) error {
		if progress := g.options.progress; progress != nil && r.origin != nil && !isGuarded(r) {
			if progress.isPublished(r.origin) {
				g.present++
				return nil
			}
			r.ID = progress.messageID(r.origin)
		}
		switch {
		case g.options.overwrite == overwriteAll, !isGuarded(r) && len(g.batch) == 0:
			return publish(r)
		case isGuarded(r) && r.origin.failback.Superseded:
			g.superseded++
			return nil
		case !g.fits(r):
			if err := flush(); err != nil {
				return err
			}
		}
		g.add(r)
		return nil
	})
	if flushErr == nil && ctx.Err() == nil { // the lines before an invalid one are published too
		err = errors.Join(flush(), err)
	}
	return errors.Join(err, g.summarize())
}

func (g *failbackGuard) fits(r inputRecord) bool {
	filterIsFull := len(g.keys) == wire.MaxFilterTerms || g.keyBytes+len(r.Key) > wire.MaxFilterBytes
	return g.batchBytes < maxGuardedBytes && !filterIsFull && !g.keys[string(r.Key)]
}

func (g *failbackGuard) add(r inputRecord) {
	g.batch = append(g.batch, r)
	g.batchBytes += guardedOverhead + len(r.Key) + len(r.Payload)
	for _, h := range r.Headers {
		g.batchBytes += len(h.Name) + len(h.Value)
	}
	if !isGuarded(r) {
		return
	}
	if g.keys == nil {
		g.keys = map[string]bool{}
	}
	g.keys[string(r.Key)] = true
	g.keyBytes += len(r.Key)
}

// flush publishes the batch, and waits until its guarded records are stored.
func (g *failbackGuard) flush(ctx context.Context, publish func(inputRecord) error) error {
	batch, guarded := g.batch, map[string]inputRecord{}
	g.batch, g.keys, g.batchBytes, g.keyBytes = nil, nil, 0, 0
	var keys []string
	for _, r := range batch {
		if isGuarded(r) {
			keys, guarded[string(r.Key)] = append(keys, string(r.Key)), r
		}
	}
	var live *client.StreamSubscription
	var verdicts map[string]failbackVerdict
	if len(keys) > 0 && !g.unchecked {
		var err error
		cfg := client.SubscribeConfig{Keys: client.Keys(keys...), Metadata: true, EndOnRecreated: true}
		if live, err = g.client.SubscribeAll(ctx, g.stream, client.StreamConfig{SubscribeConfig: cfg}); err == nil {
			defer func() { _ = live.Close() }() // it always returns nil
			verdicts, err = g.judge(ctx, cfg, guarded)
		}
		if err != nil && !g.continuesUnchecked(err) {
			return fmt.Errorf("%s: look for newer values in %s, which needs the permission to subscribe: %w", batch[0].location, g.stream, err)
		}
	}
	if g.unchecked {
		clear(guarded)
	}
	for _, r := range batch {
		if isGuarded(r) && g.skips(r, verdicts[string(r.Key)]) {
			delete(guarded, string(r.Key))
		} else if err := publish(r); err != nil {
			return err
		}
	}
	if err := g.awaitStored(ctx, live, guarded); err != nil {
		return fmt.Errorf("%s: check that no concurrent write to %s was replaced: %w", batch[0].location, g.stream, err)
	}
	return nil
}

// continuesUnchecked reports whether the records are published although their lookup has failed, and warns of that.
// A script for 0.5.0 can have a token that may only publish, and must keep working. It has no --overwrite.
func (g *failbackGuard) continuesUnchecked(err error) bool {
	if g.unchecked = errors.Is(err, client.ErrForbidden) && g.options.checksAreOptional; g.unchecked {
		g.warn("warning: the token may not subscribe to %s, so the records are not checked and replace any newer value or deletion there; "+
			"to keep those, use a token that also has stream.subscribe", g.stream)
	}
	return g.unchecked
}

// judge reads the latest record of each key, including tombstones.
func (g *failbackGuard) judge(ctx context.Context, cfg client.SubscribeConfig, records map[string]inputRecord) (map[string]failbackVerdict, error) {
	cfg.Start, cfg.LatestPerKey = client.Earliest(), true
	sub, err := g.client.SubscribeAll(ctx, g.stream, client.StreamConfig{SubscribeConfig: cfg, ToEnd: true})
	if err != nil {
		return nil, err
	}
	defer func() { _ = sub.Close() }() // it always returns nil
	verdicts := make(map[string]failbackVerdict, len(records))
	for {
		e, err := nextWithin(ctx, sub, guardTimeout)
		if errors.Is(err, client.ErrEndReached) {
			break
		}
		if err != nil {
			return nil, err
		}
		if r, ok := records[string(e.Metadata.Key)]; ok {
			verdicts[string(r.Key)] = judgeFailback(r, &e, time.Now())
		}
	}
	for key, r := range records {
		if _, found := verdicts[key]; !found {
			verdicts[key] = judgeFailback(r, nil, time.Now())
		}
	}
	return verdicts, nil
}

func nextWithin(ctx context.Context, sub *client.StreamSubscription, timeout time.Duration) (client.ShardEvent, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return sub.Next(ctx)
}

// skips reports whether a record must not be published, and counts and announces that.
func (g *failbackGuard) skips(r inputRecord, v failbackVerdict) bool {
	switch {
	case v == failbackPresent:
		g.present++
	case v == failbackNewer:
		g.newer++
		g.warn("%s: skipped key %.200q, because the destination has a newer value or deletion", r.location, r.Key)
	case v == failbackUnverified && g.options.overwrite != overwriteAbsent:
		g.unverified++
		g.warn("%s: skipped key %.200q, because the destination may have deleted it and removed the tombstone", r.location, r.Key)
	default:
		return false
	}
	return true
}

// awaitStored reads live until it has seen each of the records, and prints the records that these have replaced.
func (g *failbackGuard) awaitStored(ctx context.Context, live *client.StreamSubscription, records map[string]inputRecord) error {
	timeout := guardTimeout + g.options.publisher.Linger
	if g.options.rate > 0 { // up to a batch of other records can precede the next one
		timeout += time.Duration(min(maxGuardedBytes/guardedOverhead/g.options.rate, time.Hour.Seconds())) * time.Second
	}
	// The pace of other writes to these keys must not extend the wait, so only a stored record renews the deadline.
	for deadline := time.Now().Add(timeout); len(records) > 0; {
		e, err := nextWithin(ctx, live, time.Until(deadline))
		if err != nil {
			return err
		}
		switch r, awaited := records[string(e.Metadata.Key)]; {
		case !awaited:
		case hasValue(&e, r):
			delete(records, string(r.Key))
			deadline = time.Now().Add(timeout)
		default:
			g.replaced++
			var line strings.Builder
			if err := newJSONRecord(e.Shard, e.Event).write(&line); err != nil {
				return err
			}
			g.warn("%s: replaces this record, which was written at the same moment: %s", r.location, strings.TrimSpace(line.String()))
		}
	}
	return nil
}

// summarize prints the counts of skipped records. It returns an error if a value may be lost.
func (g *failbackGuard) summarize() error {
	if n := g.superseded + g.present; n > 0 && !g.options.quiet {
		g.warn("skipped %s that a later line supersedes, or that the destination has", term.Plural(n, "record"))
	}
	if g.newer > 0 {
		g.warn("warning: skipped %s with a newer value or deletion in the destination; --overwrite all replaces those", term.Plural(g.newer, "key"))
	}
	var errs []error
	if g.unverified > 0 {
		errs = append(errs, fmt.Errorf("skipped %s that the destination lacks and may have deleted; the input can have their only copy, and --overwrite absent publishes them",
			term.Plural(g.unverified, "key")))
	}
	if g.replaced > 0 {
		errs = append(errs, fmt.Errorf("replaced %s; to restore them, pass the printed records to 'felix pub --from-json'", term.Plural(g.replaced, "concurrent write")))
	}
	return errors.Join(errs...)
}
