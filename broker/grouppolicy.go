package broker

import (
	"errors"
	"fmt"

	"felix.dev/felix/broker/internal/state/groups"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/rules/grouppolicy"
)

func (c *Config) groupPolicy() grouppolicy.Policy {
	p := c.GroupPolicy
	return grouppolicy.New(p.MaxAttempts, p.Backoff, p.MaxBackoff, p.Visibility)
}

func (c *Config) fillGroupPolicy() {
	p, resolved := &c.GroupPolicy, grouppolicy.Resolve(grouppolicy.Policy{}, c.groupPolicy())
	p.MaxAttempts = resolved.MaxAttempts
	p.Backoff, p.MaxBackoff, p.Visibility = grouppolicy.Durations[Duration](resolved)
}

func (c *Config) validateGroupPolicy() error {
	if p := c.GroupPolicy; min(p.Backoff, p.MaxBackoff, p.Visibility) < 0 {
		return errors.New("broker: group_policy: backoff, max_backoff and visibility must not be negative")
	}
	if err := groups.ValidatePolicy(wire.GroupPolicy(c.groupPolicy())); err != nil {
		return fmt.Errorf("broker: group_policy: %w", err)
	}
	return nil
}
