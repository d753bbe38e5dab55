package plan

// decision is the result of one planner.
type verdict struct {
	actions []Action
	waits   []Wait
	// exclusive reports that the planner is disrupting brokers or waiting to, so later planners must not run.
	busy bool
}

func (r *verdict) do(actions ...Action) { r.actions = append(r.actions, actions...) }

func (r *verdict) say(waits ...Wait) { r.waits = append(r.waits, waits...) }

// blockedOn returns an exclusive decision without actions.
func waiting(waits ...Wait) verdict { return verdict{waits: waits, busy: true} }
