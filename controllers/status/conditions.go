package status

import (
	"regexp"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/plan"
)

// conditionState is a condition without its type, generation and transition time.
type conditionState struct {
	status          metav1.ConditionStatus
	reason, message string
}

func stateTrue(reason, message string) conditionState {
	return conditionState{metav1.ConditionTrue, reason, message}
}

func stateFalse(reason, message string) conditionState {
	return conditionState{metav1.ConditionFalse, reason, message}
}

func stateUnknown(message string) conditionState {
	return conditionState{metav1.ConditionUnknown, v1alpha1.ReasonUnknown, message}
}

func asExpected(message string) conditionState { return stateTrue(v1alpha1.ReasonAsExpected, message) }

// fromWait converts a Wait to a condition state. The state is False, except that Progressing is True if the Wait needs
// no intervention.
func fromWait(w plan.Wait) conditionState {
	if w.Condition == v1alpha1.ConditionProgressing && !w.Stopped {
		return stateTrue(w.Reason, w.Message)
	}
	return stateFalse(w.Reason, w.Message)
}

func waitOf(waits []plan.Wait, condition string) (plan.Wait, bool) {
	i := slices.IndexFunc(waits, func(w plan.Wait) bool { return w.Condition == condition })
	if i < 0 {
		return plan.Wait{}, false
	}
	return waits[i], true
}

// mergeConditions builds conditions from states, in the given order of types. lastTransitionTime changes only with the
// status, not the reason. Conditions of other types belong to other controllers and are kept at the end.
func mergeConditions(last []metav1.Condition, order []string, states map[string]conditionState, generation int64, now time.Time) []metav1.Condition {
	out := make([]metav1.Condition, 0, len(order))
	for _, t := range order {
		v, ok := states[t]
		if !ok {
			continue
		}
		c := metav1.Condition{
			Type: t, Status: v.status, Reason: v.reason, Message: sanitizeMessage(v.message),
			ObservedGeneration: generation,
			// The API server stores whole seconds, so a more precise time would differ after a round trip.
			LastTransitionTime: metav1.NewTime(now.UTC().Truncate(time.Second)),
		}
		if i := slices.IndexFunc(last, func(l metav1.Condition) bool { return l.Type == t }); i >= 0 && last[i].Status == c.Status {
			c.LastTransitionTime = last[i].LastTransitionTime
		}
		out = append(out, c)
	}
	for _, l := range last {
		if !slices.Contains(order, l.Type) {
			out = append(out, l)
		}
	}
	return out
}

// maxMessageBytes limits a condition message to a readable length. The API server allows 32768 bytes.
const maxMessageBytes = 1024

// localAddressPattern matches the local address in an error from package net. Its port differs for each connection.
var localAddressPattern = regexp.MustCompile(`(\[[0-9a-fA-F:.]+\]|[0-9.]+):\d+->`)

// sanitizeMessage truncates a message and removes local addresses, whose ports would change the message in every
// reconcile.
func sanitizeMessage(text string) string {
	text = localAddressPattern.ReplaceAllString(text, "")
	return truncateTo(text, maxMessageBytes)
}

// maxEventNoteBytes is the API server's size limit for an event message.
const maxEventNoteBytes = 1024

// EventNote returns text as an event message, truncated to the API server's size limit.
func EventNote(text string) string { return truncateTo(text, maxEventNoteBytes) }

// truncateTo limits text to length bytes, including a trailing "...". It never splits a UTF-8 character.
func truncateTo(text string, length int) string {
	if len(text) <= length {
		return text
	}
	return strings.ToValidUTF8(text[:length-len("...")], "") + "..."
}

func abridgeNames(names []string) string {
	const shown = 4
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return strings.Join(names[:shown], ", ") + " and more"
}
