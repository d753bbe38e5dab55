package placement

import "felix.dev/felix/broker/catalog"

// View is the input of a placement decision.
type View struct {
	State *catalog.State
	// Down contains the IDs of the brokers that are currently unreachable. They are expected to return, so they retain
	// their assignments. They receive no new ones while other brokers are available.
	Down map[string]bool
}

// Changes is the set of catalog changes that a plan requires.
type Changes struct {
	// Targets are the new assignments of the groups whose replicas or preferred leader change.
	Targets []catalog.GroupTarget
	// Cancels are migrations whose destination is draining or removed. Apply them before Moves.
	Cancels []catalog.MoveShard
	// Moves are the migrations of unreplicated shards to begin.
	Moves []catalog.MoveShard
}

// Empty reports whether the plan has no changes.
func (c *Changes) Empty() bool { return len(c.Targets)+len(c.Cancels)+len(c.Moves) == 0 }

// Plan computes the required changes. Once they are all applied, planning again yields no changes.
func Plan(v View) Changes {
	c := Changes{Targets: groupTargets(v)}
	c.Moves, c.Cancels = ownerMoves(v)
	return c
}
