package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/copy/adminretry"
	"felix.dev/felix/internal/copy/lostshard"
)

const failbackWarning = `Consumer groups in production process the published records. Do not name a stream whose records they produce again,
or whose publishers have sent them again: such records are stored twice, even if they had message IDs.`

// checkFailback returns an error unless a failover has made the target's stream read-only, and its successor accepts writes.
func checkFailback(p pair) error {
	switch {
	case p.src == nil || p.dst == nil:
		return errors.New("both clusters must have the stream")
	case !wasFencedBy(p.dst, p.src):
		return errors.New("no failover has made this cluster's stream read-only; run the command in the former source, and follow 'felix mirror status'")
	}
	return checkResync(p)
}

// FailBack replaces the streams that a failover has made read-only with standbys. It first passes the records that only
// such a stream has to rescue, and retains the stream if that fails.
func (r Runbook) FailBack(ctx context.Context, rescue func(context.Context, *Extra) error) error {
	var names []admin.Name
	var plans []Plan
	for _, name := range r.Streams {
		operation := "fail back " + name.String()
		p, err := r.describePair(ctx, name)
		if err == nil && decide(p).copies { // an earlier run has finished it, or has deleted it
			adminretry.Noticef(ctx, "%s has no records of its own in this cluster", name)
			continue
		}
		var plan Plan
		if err == nil {
			plan, err = r.previewFailback(ctx, p, rescue)
		}
		if err != nil {
			return wrap(operation, err)
		}
		names, plans = append(names, name), append(plans, plan)
	}
	return r.apply(ctx, names, plans, failbackWarning, "is a new standby, which 'felix mirror run' fills")
}

func (r Runbook) previewFailback(ctx context.Context, p pair, rescue func(context.Context, *Extra) error) (Plan, error) {
	if err := checkFailback(p); err != nil {
		return Plan{}, err
	}
	name := p.dst.Spec.Name
	extra, err := r.FindExtra(ctx, name)
	if err != nil {
		return Plan{}, err
	}
	if !slices.Equal(extra.Lost, lostshard.Of(p.dst)) {
		return Plan{}, errLostShardsChanged
	}
	problem := unavailableShard(p.src, "source", lostshard.Of(p.src)...)
	if !extra.Exact && problem != "" && p.isComparable() {
		return Plan{}, fmt.Errorf("%s; repeat the command when it is available, because production may already have some of the records", problem)
	}
	if !extra.Exact {
		return Plan{}, errors.New("production may already have some of the records; review the output of 'felix mirror export', publish it with 'felix pub --from-json', and run 'felix mirror resync'")
	}
	effects := []string{"the records that the failover left behind are saved, and published to the other cluster"}
	if extra.Compacted {
		effects = append(effects, "a key that the other cluster has written since the failover retains that value",
			"only the last record of each key is published, so production's consumer groups do not receive the earlier ones")
	} else {
		effects = append(effects, "they follow production's newer records, and each becomes the latest of its key")
	}
	effects = append(effects, "the stream is then deleted here with its consumer groups and dead letters, and copied again; 'felix backup create' saves those")
	effects = withLostShards(effects, p.dst, "the target", "the deletion")
	if p.hasOlderRecords() {
		effects = append(effects, olderRecordsEffect)
	}
	return Plan{Effects: effects, Apply: func(ctx context.Context) error {
		if err := rescue(ctx, extra); err != nil {
			return fmt.Errorf("fail back %s: %w; the stream retains its records: repeat the command, or once they are saved, discard them with 'felix mirror resync'", name, err)
		}
		return wrap("fail back "+name.String(), retry(ctx, func(ctx context.Context) error { return r.replace(ctx, name, p) }))
	}}, nil
}
