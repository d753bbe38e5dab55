package status

import (
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/plan"
)

// verdict is what is said of one condition, before it is known since when.
type verdict struct {
	status          metav1.ConditionStatus
	reason, message string
}

func yes(reason, message string) verdict { return verdict{metav1.ConditionTrue, reason, message} }
func no(reason, message string) verdict  { return verdict{metav1.ConditionFalse, reason, message} }
func unknown(message string) verdict {
	return verdict{metav1.ConditionUnknown, v1alpha1.ReasonUnknown, message}
}

// fine is what is said of a condition that holds and about which there is nothing to say.
func fine(message string) verdict { return yes(v1alpha1.ReasonAsExpected, message) }

// waiting is what a wait makes of a condition. Progressing is the one that is true while something is waited for.
func waiting(w plan.Wait) verdict {
	if w.Condition == v1alpha1.ConditionProgressing && !w.Stopped {
		return yes(w.Reason, w.Message)
	}
	return no(w.Reason, w.Message)
}

// waitOf is the first wait of a condition.
func waitOf(waits []plan.Wait, condition string) (plan.Wait, bool) {
	i := slices.IndexFunc(waits, func(w plan.Wait) bool { return w.Condition == condition })
	if i < 0 {
		return plan.Wait{}, false
	}
	return waits[i], true
}

// merge makes conditions of verdicts, in the given order of types. The time of a condition's last transition moves only
// when its status changes: a condition that says the same for another reason has not changed. Conditions of other
// types are somebody else's, and stay behind ours.
func merge(last []metav1.Condition, order []string, verdicts map[string]verdict, generation int64, now time.Time) []metav1.Condition {
	out := make([]metav1.Condition, 0, len(order))
	for _, t := range order {
		v, ok := verdicts[t]
		if !ok {
			continue
		}
		c := metav1.Condition{
			Type: t, Status: v.status, Reason: v.reason, Message: clip(v.message),
			ObservedGeneration: generation,
			// The API keeps whole seconds: more would be another time after it was written.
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

// maxMessage keeps messages readable; the API takes 32768.
const maxMessage = 1024

// localAddress is our end of a connection in an error of package net. Its port is another one each time.
var localAddress = regexp.MustCompile(`(\[[0-9a-fA-F:.]+\]|[0-9.]+):\d+->`)

// clip makes a message of a text, without what changes from one pass to the next.
func clip(text string) string {
	text = localAddress.ReplaceAllString(text, "")
	return clipTo(text, maxMessage)
}

// clipTo cuts a text that is longer than the given number of bytes.
func clipTo(text string, length int) string {
	if len(text) <= length {
		return text
	}
	end := length - len("...")
	for end > 0 && !utf8.RuneStart(text[end]) {
		end--
	}
	return text[:end] + "..."
}

// few names the first of many.
func few(names []string) string {
	const shown = 4
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return strings.Join(names[:shown], ", ") + " and more"
}
