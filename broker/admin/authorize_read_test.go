package admin

import (
	"context"
	"errors"
	"slices"
	"testing"

	"felix.dev/felix/broker/auth"
)

// namespaceWide has one action on all streams. For other actions, it has too many streams to check.
type namespaceWide struct {
	Principal

	action auth.Action
}

func (p namespaceWide) AllowsEach(_ context.Context, action auth.Action, names []Name) ([]bool, error) {
	if action != p.action && len(names) > 0 {
		return nil, auth.ErrTooManyStreams
	}
	return slices.Repeat([]bool{true}, len(names)), nil
}

func TestAnyNamespaceWidePermissionListsManyStreams(t *testing.T) {
	names := make([]Name, 3)
	for _, action := range viewActions {
		if granted, err := mayReadEach(t.Context(), namespaceWide{action: action}, names); err != nil || slices.Contains(granted, false) {
			t.Errorf("%s: got %v, %v", action, granted, err)
		}
	}
	if _, err := mayReadEach(t.Context(), namespaceWide{action: auth.StreamPublish}, names); !errors.Is(err, auth.ErrTooManyStreams) {
		t.Errorf("got %v", err)
	}
}
