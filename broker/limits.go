package broker

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
)

// clearNegative returns an error that names the configuration key of each negative limit. It resets those limits, so
// that later checks do not report them again under another name.
func (l *Limits) clearNegative() error {
	var errs []error
	for field, value := range reflect.ValueOf(l).Elem().Fields() {
		if value.CanInt() && value.Int() < 0 {
			key, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			errs = append(errs, fmt.Errorf("broker: limits.%s must not be negative", key))
			value.SetZero()
		}
	}
	return errors.Join(errs...)
}
