package show

import (
	"time"

	"k8s.io/apimachinery/pkg/util/duration"
)

func age(now, then time.Time) string {
	if then.IsZero() {
		return ""
	}
	return duration.HumanDuration(now.Sub(then))
}
