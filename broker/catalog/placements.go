package catalog

import (
	"slices"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/rules/shardplan"
)

// maxPlacements is the number of flags, because each placement adds at least one.
const maxPlacements = 32

func (e Epochs) layout() shardplan.Layout {
	return shardplan.Layout{Routed: e.Routed, RoutedTails: e.RoutedTails, Placements: e.Placements}
}

// Layout returns the shards of the stream and their history.
func (e *Entry) Layout() shardplan.Layout {
	l := e.Epochs.layout()
	l.Shards, l.Routing, l.History, l.Epoch = e.Spec.Shards, e.Spec.Routing, e.ShardHistory, e.Epochs.Current()
	return l
}

// placed returns the epochs after a ClearRouted step. Earlier tails stay, because the step's can follow a record that
// another broker has placed in the same way.
func (e Epochs) placed(step *EpochStep) Epochs {
	before, flags := e.layout(), shardplan.Placement(step.Placement)
	if e.Routed {
		e = e.clearRouted(unroutedByPublish)
		e.RoutedTails = step.Tails
	}
	if flags == 0 && e.Placements != nil { // the proposer has not learned that format version 9 is finalized
		flags = shardplan.Unknown
	}
	if flags != 0 {
		e.Placements = before.WithPlacement(flags, step.Tails).Placements
	}
	return e
}

func validPlacements(placements []wire.KeyPlacement, shards uint32) bool {
	return len(placements) <= maxPlacements &&
		!slices.ContainsFunc(placements, func(p wire.KeyPlacement) bool { return len(p.Tails) > int(shards) })
}

func usesPlacements(cmd Command) bool {
	switch c := cmd.(type) {
	case ImportStreams:
		return slices.ContainsFunc(c.Entries, func(e Entry) bool { return e.Epochs.Placements != nil })
	case CreateStream:
		return c.Origin != nil && c.Origin.Placement != 0 || c.Standby != nil && len(c.Standby.Source.Placements) > 0
	case UpdateStream:
		step, mirror := c.Change.Step, c.Change.Mirror
		return step != nil && step.Placement != 0 || mirror != nil && len(mirror.Source.Placements) > 0
	}
	return false
}
