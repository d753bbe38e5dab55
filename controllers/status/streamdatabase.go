package status

import (
	"cmp"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
)

// databaseReachable returns the DatabaseReachable condition, as the polled broker reports it. The message omits the
// time of a failure, which differs between brokers.
func databaseReachable(o StreamObservation) metav1.Condition {
	for i := range o.Actual.Shards {
		if k := &o.Actual.Shards[i]; k.Error != "" {
			cause := k.Detail
			cause = cmp.Or(cause, k.Error)
			return falseCondition(&StreamProblem{
				Reason: v1alpha1.ReasonDatabaseUnreachable, Message: localAddressPattern.ReplaceAllString(cause, ""),
			})
		}
	}
	note := ""
	if len(o.Actual.Shards) > 0 {
		// A note is a warning, for example that a new password fails while the old one still works.
		note = o.Actual.Shards[0].Note
	}
	return trueCondition(v1alpha1.ReasonAsExpected, singleLine(localAddressPattern.ReplaceAllString(note, "")))
}

// databaseReady returns the Ready condition of a PostgreSQL stream.
func databaseReady(o StreamObservation) metav1.Condition {
	if databaseReachable(o).Status == metav1.ConditionTrue {
		return trueCondition(v1alpha1.ReasonServing, "")
	}
	return metav1.Condition{
		Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonDatabaseUnreachable,
		Message: "the database is unavailable, so subscribers wait and publishes are rejected; see the DatabaseReachable condition",
	}
}
