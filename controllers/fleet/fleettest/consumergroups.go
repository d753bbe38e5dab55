package fleettest

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/fleet"
)

var _ fleet.ConsumerGroups = (*Sim)(nil)

// GroupSettings implements fleet.ConsumerGroups.
func (s *Sim) GroupSettings(_ context.Context, name admin.Name, group string) (admin.GroupSettings, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.beginRead("GroupSettings"); err != nil {
		return admin.GroupSettings{}, err
	}
	x, err := s.lookup(name)
	if err != nil {
		return admin.GroupSettings{}, err
	}
	settings, ok := x.consumerGroups[group]
	if !ok {
		return settings, &admin.Error{Code: admin.CodeNotFound, Retry: admin.RetryFatal, Message: fmt.Sprintf("consumer group %q not found", group)}
	}
	return settings, nil
}

// ApplyGroup implements fleet.ConsumerGroups.
func (s *Sim) ApplyGroup(_ context.Context, name admin.Name, group string, cfg admin.GroupConfig) (admin.GroupSettings, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.beginWrite("ApplyGroup"); err != nil {
		return admin.GroupSettings{}, err
	}
	x, err := s.lookup(name)
	if err != nil {
		return admin.GroupSettings{}, err
	}
	p := cfg.GroupPolicy
	if p.MaxBackoff != 0 && p.MaxBackoff < p.Backoff {
		return admin.GroupSettings{}, &admin.Error{Code: admin.CodeInvalidRequest, Retry: admin.RetryFatal, Message: "the maximum backoff is below the initial backoff"}
	}
	p.MaxAttempts = cmp.Or(p.MaxAttempts, 15)
	p.Visibility = cmp.Or(p.Visibility, admin.Duration(30*time.Second))
	p.MaxBackoff = cmp.Or(p.MaxBackoff, max(p.Backoff, admin.Duration(time.Minute)))
	p.Backoff = cmp.Or(p.Backoff, min(p.MaxBackoff, admin.Duration(time.Second)))
	settings := admin.GroupSettings{GroupPolicy: p, Ordered: cfg.Ordered != nil && *cfg.Ordered}
	_, existed := x.consumerGroups[group]
	x.consumerGroups[group] = settings
	settings.Created = !existed
	return settings, nil
}

// DropConsumerGroup deletes a consumer group, bypassing the operator.
func (s *Sim) DropConsumerGroup(name admin.Name, group string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if x := s.streams[name.String()]; x != nil {
		delete(x.consumerGroups, group)
	}
}
