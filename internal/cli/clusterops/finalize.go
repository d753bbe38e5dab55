package clusterops

import (
	"context"
	"errors"
	"fmt"
	"io"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/text/usertext"
)

// BlockedError reports that outdated or unreachable brokers prevented finalizing. Its message has the remedy.
type BlockedError struct{ error }

func (e BlockedError) Unwrap() error { return e.error }

// Finalize returns a Request that finalizes an upgrade and stores the new versions in result.
func Finalize(result *admin.FormatVersions) Request {
	return Change(func(ctx context.Context, c *admin.Client, id string) (err error) {
		*result, err = c.Finalize(ctx, id)
		if !errors.Is(err, &admin.Error{Code: admin.CodeRefused}) {
			return err
		}
		// The attempt has probed every broker, so only a later read is certain to list the blockers.
		if v, readErr := c.FormatVersions(ctx); readErr == nil && len(v.Blockers) > 0 {
			return BlockedError{err}
		}
		return err
	})
}

// PrintChanges prints the changes of behaviour that finalizing brings.
func PrintChanges(w io.Writer, changes []string) {
	for _, change := range changes {
		fmt.Fprintln(w, "after finalizing:", usertext.Escape(change))
	}
}
