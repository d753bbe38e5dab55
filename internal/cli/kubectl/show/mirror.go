package show

import (
	"fmt"
	"io"

	"felix.dev/felix/api/v1alpha1"
)

// printMirror prints a summary of the mirror. s is nil if there is none.
func printMirror(w io.Writer, s *v1alpha1.MirrorStatus) {
	if s == nil {
		return
	}
	lag := "unknown"
	if s.LagRecords != nil && s.LagSeconds != nil {
		lag = fmt.Sprintf("%d records, %d s", *s.LagRecords, *s.LagSeconds)
	}
	fmt.Fprintf(w, "mirror: %d standby, %d writable, %d unprotected; lag %s\n", s.Standby, s.Writable, s.Unprotected, lag)
}
