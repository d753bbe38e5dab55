package clusterops

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"felix.dev/felix/broker/admin"
)

// Rebalance is one rebalance command. Without a flag, it starts a rebalance.
type Rebalance struct {
	DryRun, Status, Cancel bool
	Auto                   string // "on", "off" or empty

	// Note is set by the Request, and precedes the text output.
	Note string
}

// AddModeFlags registers the flags except --auto, which each program parses like its other enumerations.
func (r *Rebalance) AddModeFlags(f *pflag.FlagSet) {
	f.BoolVar(&r.DryRun, "dry-run", false, "show the moves that a rebalance would make, and change nothing")
	f.BoolVar(&r.Status, "status", false, "show the moves that are running or scheduled, and change nothing")
	f.BoolVar(&r.Cancel, "cancel", false, "cancel the running rebalance, whether requested or automatic")
}

// Validate returns an error if the flags are invalid.
func (r *Rebalance) Validate() error {
	switch modes := []bool{r.DryRun, r.Status, r.Cancel, r.Auto != ""}; {
	case len(slices.DeleteFunc(modes, func(set bool) bool { return !set })) > 1:
		return errors.New("use only one of --dry-run, --status, --cancel and --auto")
	case r.Auto != "" && r.Auto != "on" && r.Auto != "off":
		return fmt.Errorf("invalid --auto %q: must be on or off", r.Auto)
	}
	return nil
}

// Plan returns a Request that stores the current moves in plan, or with DryRun those of a new rebalance.
func (r *Rebalance) Plan(plan *admin.Rebalance) Request {
	return func(ctx context.Context, c *admin.Client) (err error) {
		*plan, err = c.Rebalance(ctx, r.DryRun)
		return err
	}
}

// Request returns the change that the flags select.
func (r *Rebalance) Request() Request {
	return Change(func(ctx context.Context, c *admin.Client, id string) error {
		switch {
		case r.Cancel:
			r.Note = cancelNote(ctx, c)
			return c.CancelRebalance(ctx, id)
		case r.Auto != "":
			return c.SetCluster(ctx, admin.ClusterChange{AutoRebalance: new(r.Auto == "on")}, id)
		}
		return c.StartRebalance(ctx, id)
	})
}

// noteTimeout limits cancelNote, so that a slow plan leaves time for the cancellation.
const noteTimeout = 5 * time.Second

// cancelNote returns the line that precedes the output of a cancellation if there is no rebalance to cancel. It returns
// "" if there is one, or if the plan cannot be read. Call it before cancelling.
func cancelNote(ctx context.Context, c *admin.Client) string {
	ctx, cancel := context.WithTimeout(ctx, noteTimeout)
	defer cancel()
	r, err := c.Rebalance(ctx, false)
	if err != nil || r.Request != nil && r.Request.Active || slices.ContainsFunc(r.Moves, func(m admin.RebalanceMove) bool {
		return !slices.Contains([]string{"drain", "repair", "pin"}, m.Reason)
	}) {
		return ""
	}
	return "no rebalance was running\n"
}
