package plan

// decision is the result of one planner, such as roll or scaleDown.
type decision struct {
	actions []Action
	waits   []Wait
	// exclusive reports that the planner is disrupting brokers or waiting to, so later planners must not run.
	exclusive bool
}

func (r *decision) addActions(actions ...Action) { r.actions = append(r.actions, actions...) }

func (r *decision) addWaits(waits ...Wait) { r.waits = append(r.waits, waits...) }

// blockedOn returns an exclusive decision without actions.
func blockedOn(waits ...Wait) decision { return decision{waits: waits, exclusive: true} }
