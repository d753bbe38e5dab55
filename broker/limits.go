package broker

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"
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

// maxDuration is the longest effective duration of a setting. The broker and its libraries multiply timeouts and add
// jitter. Near the 292 years that a Duration can hold, the result would overflow and expire at once.
const maxDuration = Duration(10 * 365 * 24 * time.Hour)

// capDurations lowers the durations in a configuration section to maxDuration. It writes only those that exceed it, and
// the caller must own their sections.
func capDurations(section reflect.Value) {
	section = reflect.Indirect(section)
	if section.Kind() != reflect.Struct {
		return
	}
	for field, value := range section.Fields() {
		switch key := field.Tag.Get("json"); {
		case key == "" || key == "-":
		case field.Type != reflect.TypeFor[Duration]():
			capDurations(value)
		case Duration(value.Int()) > maxDuration:
			value.SetInt(int64(maxDuration))
		}
	}
}
