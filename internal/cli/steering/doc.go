// Package steering contains what felix and kubectl felix share in their commands that steer placement: the
// descriptions of plans and pins, and the conditions that end a wait.
package steering
