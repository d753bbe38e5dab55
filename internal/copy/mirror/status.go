package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/copy/adminretry"
	"felix.dev/felix/internal/format/logpage"
	"felix.dev/felix/internal/format/mirrorstatus"
)

const (
	// statusWorkers limits the streams that Status reads at once, and the shards of each.
	statusWorkers = 3
	// maxUnconfirmed is the longest time that a running mirror takes to confirm a standby, unless it is failing.
	maxUnconfirmed = requestTimeout
)

// Status compares the clusters. It needs no running mirror, and fails only if the target does.
//
// The lag in seconds is the age of the oldest missing record. Without the source it is the age of the standby's newest
// record, which overstates the lag of an idle stream.
func (m *Mirror) Status(ctx context.Context) (mirrorstatus.Report, error) {
	c, err := m.list(ctx, catalogs{})
	if err := cmp.Or(err, wrap("target", c.target.err)); err != nil {
		return mirrorstatus.Report{}, err
	}
	names := c.names(m.Streams)
	report := c.report(names)
	var g errgroup.Group
	g.SetLimit(statusWorkers)
	for i, name := range names {
		g.Go(func() error {
			p, s := c.pair(name), &report.Streams[i]
			if decide(p).state == mirrorstatus.Copying && m.isOvertaken(ctx, p) {
				s.State, s.Reason = mirrorstatus.Stopped, "retention has overtaken the standby"+resyncOrForce
			}
			noteConfirmation(p.dst, s)
			m.measureLag(ctx, p, s)
			return nil
		})
	}
	err = g.Wait()
	c.noteBlocker(names, report.Streams, c.blocker(names, report.Streams))
	if m.Source != nil && c.source.err == nil {
		if err := m.compareRevocations(ctx, names, &report); err != nil {
			report.RevocationError = err.Error()
		}
	}
	if name, found := c.unnamedBlocker(m.Streams); found {
		adminretry.Noticef(ctx, "%s is not being copied, so it holds all group positions back if the mirror selects it", name)
	}
	return report, cmp.Or(err, ctx.Err())
}

// isOvertaken reports whether retention is known to have removed records that must follow the standby's. A running
// mirror then stops the standby, whereas it follows a trim.
func (m *Mirror) isOvertaken(ctx context.Context, p pair) bool {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	for i := range logShards(p.src) {
		src, _ := shardOf(p.src, i)
		if dst, known := shardOf(p.dst, i); known && dst.OldestOffset < dst.NextOffset && dst.NextOffset < src.OldestOffset {
			if bounds, err := m.Source.ReadBounds(ctx, sourceRef(p.src, i)); err == nil && bounds.Trimmed < bounds.Oldest {
				return true
			}
		}
	}
	return false
}

// noteConfirmation adds the newest confirmation among the standby's shards. Earlier releases report none.
func noteConfirmation(dst *admin.Stream, s *mirrorstatus.Stream) {
	var ages []int64
	reported := false
	for i := range logShards(dst) {
		shard, _ := shardOf(dst, i)
		if reported = reported || shard.ConfirmedMillisAgo != 0; shard.ConfirmedMillisAgo > 0 {
			ages = append(ages, shard.ConfirmedMillisAgo)
		}
	}
	if !reported {
		return
	}
	period := "since its broker began to serve it"
	if len(ages) > 0 {
		age := time.Duration(slices.Min(ages)) * time.Millisecond
		if s.ConfirmedSecondsAgo = new(age.Seconds()); age <= maxUnconfirmed {
			return
		}
		period = "for " + age.Round(time.Second).String()
	}
	if s.State == mirrorstatus.Copying || s.State == mirrorstatus.Standby {
		s.State, s.Reason = mirrorstatus.Unconfirmed, "no mirror has confirmed the standby "+period+"; check 'felix mirror run' and its log"
	}
}

func (m *Mirror) measureLag(ctx context.Context, p pair, s *mirrorstatus.Stream) {
	var since time.Time
	var err error
	switch {
	case s.State == mirrorstatus.Writable:
	case p.src == nil, s.State == mirrorstatus.Stopped:
		since, err = m.newestRecord(ctx, p.dst)
	default:
		since, err = m.oldestMissing(ctx, p)
	}
	if !since.IsZero() {
		s.LagSeconds = max(time.Since(since), 0).Round(time.Millisecond).Seconds()
	}
	if err != nil {
		s.Reason = cmp.Or(s.Reason, "the lag in seconds is unknown: "+err.Error())
	} else if s.LagSeconds > idleInterval.Seconds() && p.src != nil {
		s.Reason = cmp.Or(s.Reason, "if the lag does not fall, check 'felix mirror run' and its log")
	}
}

func (m *Mirror) oldestMissing(ctx context.Context, p pair) (time.Time, error) {
	times, err := recordTimes(ctx, m.Source, p.src, func(i int) (uint64, bool) {
		dst, _ := shardOf(p.dst, i)
		lag, known := p.shardLag(i)
		return dst.NextOffset, known && lag > 0
	})
	if len(times) == 0 {
		return time.Time{}, err
	}
	return slices.MinFunc(times, time.Time.Compare), err
}

// newestRecord returns the time of the last record of the target's stream, or zero if it has none.
func (m *Mirror) newestRecord(ctx context.Context, dst *admin.Stream) (time.Time, error) {
	times, err := recordTimes(ctx, m.Target, dst, func(i int) (uint64, bool) {
		s, known := shardOf(dst, i)
		return s.NextOffset - 1, known && s.NextOffset > s.OldestOffset
	})
	return slices.MaxFunc(append(times, time.Time{}), time.Time.Compare), err
}

// recordTimes returns the append time at one offset of each shard that offsetOf selects.
func recordTimes(ctx context.Context, c *admin.Client, st *admin.Stream, offsetOf func(shard int) (uint64, bool)) ([]time.Time, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	times := make([]time.Time, logShards(st))
	var g errgroup.Group
	g.SetLimit(statusWorkers)
	for i := range times {
		offset, selected := offsetOf(i)
		if !selected {
			continue
		}
		g.Go(func() error {
			ref := sourceRef(st, i)
			ref.MaxBytes = 1
			page, err := c.ReadLog(ctx, ref, offset)
			records, splitErr := logpage.Split(page.Records)
			if len(records) > 0 {
				times[i] = time.UnixMicro(records[0].TimeMicros)
			}
			return cmp.Or(err, splitErr)
		})
	}
	err := g.Wait()
	return slices.DeleteFunc(times, time.Time.IsZero), err
}

// Standbys returns the names of the target's standby streams.
func (m *Mirror) Standbys(ctx context.Context) ([]admin.Name, error) {
	c := catalogs{target: listing{}.refresh(ctx, m.Target)}
	return slices.DeleteFunc(c.names(nil), func(n admin.Name) bool { return !c.target.streams[n].Mirror.Standby }), c.target.err
}

// CheckSwitched returns an error if a stream still accepts writes in the source after all standbys were promoted.
func (m *Mirror) CheckSwitched(ctx context.Context) error {
	c, err := m.listBoth(ctx)
	if err != nil {
		return fmt.Errorf("check for streams without a standby: %w", err)
	}
	absent := slices.DeleteFunc(c.names(nil), func(n admin.Name) bool { return !c.pair(n).staysBehind() })
	if len(absent) > 0 {
		err = fmt.Errorf("all standbys were promoted, but the streams %v have no standby and remain only in the source; to move them, mirror them and repeat the command", absent)
	}
	return errors.Join(c.checkSingleWriter(), err)
}

// CheckSingleWriter returns an error if a stream is known to accept writes in both clusters. The source may be lost.
func (m *Mirror) CheckSingleWriter(ctx context.Context) error {
	return catalogs{m.listLostSource(ctx), listing{}.refresh(ctx, m.Target)}.checkSingleWriter()
}

func (c catalogs) checkSingleWriter() error {
	names := slices.DeleteFunc(c.names(nil), func(n admin.Name) bool { return !c.pair(n).hasTwoWriters() })
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("the streams %v accept writes in both clusters after a forced promotion or a drill; 'felix mirror status' shows how to make one side read-only or resync it", names)
}

// hasTwoWriters reports whether two copies of a stream accept writes. After a planned promotion, a writable source in an
// earlier turn is only a stale listing.
func (p pair) hasTwoWriters() bool {
	if p.src == nil || p.dst == nil || p.isSame() || !p.isRelated() {
		return p.failoverLeftStranger()
	}
	src, dst := p.src.Mirror, p.dst.Mirror
	return !src.Standby && !dst.Standby && (dst.Forced || src.Turn >= dst.Turn)
}
