package felixstream

import (
	"cmp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/status"
)

// differences compares a stream with the one that its spec would create. It returns nil if they have the same settings.
// The cause, if not nil, explains why the spec is not fully applied.
func differences(s *snapshot, d decision, cause *status.StreamProblem) *status.StreamProblem {
	fresh, have := desiredSpec(s.stream), s.actual.Spec
	_, diffs := diffSpec(fresh, have)
	diffs = slices.Concat(diffs, []string{immutableDiff(fresh, have), extraShards(fresh, have), pendingAddition(s)}, d.keptGroups)
	var parts []string
	if diffs = slices.DeleteFunc(diffs, func(text string) bool { return text == "" }); len(diffs) > 0 {
		parts = append(parts, "the stream has "+strings.Join(diffs, "; "))
	}
	if !isCopy(s.actual) {
		if target, _ := targetSpec(s.stream, have); target != fresh && s.stream.Spec.UnsetPolicy != v1alpha1.UnsetReset || len(d.keptGroups) > 0 {
			parts = append(parts, "add the omitted settings to the spec, or set unsetPolicy to Reset to undo them")
		}
		if d.groups != nil && d.groups.Problem != nil {
			parts, cause = append(parts, d.groups.Problem.Message), cmp.Or(cause, d.groups.Problem)
		}
	}
	if len(parts) == 0 {
		return nil
	}
	cause = cmp.Or(cause, &status.StreamProblem{Reason: v1alpha1.ReasonSettingsKept})
	return newProblem(cause.Reason, "%s", strings.Join(parts, "; "))
}

// differenceEvent returns a warning if the conditions report a new difference that the operator will not or cannot remove.
func differenceEvent(before, after []metav1.Condition) *pendingEvent {
	was, is := meta.FindStatusCondition(before, v1alpha1.ConditionMatchesSpec), meta.FindStatusCondition(after, v1alpha1.ConditionMatchesSpec)
	lasting := []string{v1alpha1.ReasonSettingsKept, v1alpha1.ReasonExtraShards, v1alpha1.ReasonInvalid, v1alpha1.ReasonFailed}
	if !slices.Contains(lasting, is.Reason) || was != nil && was.Message == is.Message && was.Reason == is.Reason {
		return nil
	}
	return &pendingEvent{warning: true, reason: is.Reason, action: "Update", text: is.Message}
}
