package show

import (
	"fmt"
	"io"
	"time"

	"felix.dev/felix/api/v1alpha1"
)

// printBackups prints the state of backups, the restore and the forced recovery, each only if the status reports it.
func printBackups(w io.Writer, st *v1alpha1.FelixBrokerStatus) {
	if s := st.Backup; s != nil {
		last := "none"
		if !s.LastSuccessTime.IsZero() {
			last = s.LastSuccessTime.UTC().Format(time.RFC3339)
		}
		if s.Stale {
			last += " (stale)"
		}
		fmt.Fprintln(w, "last successful backup:", last)
		if s.Error != "" {
			fmt.Fprintln(w, "warning: backup", s.Error)
		}
	}
	if s := st.Restore; s != nil {
		fmt.Fprintf(w, "restore %s: %s\n", s.Phase, s.Message)
	}
	if s := st.Recovery; s != nil {
		fmt.Fprintf(w, "forced recovery %s: %s\n", s.Phase, s.Message)
	}
}
