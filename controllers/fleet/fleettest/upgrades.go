package fleettest

import (
	"context"

	"felix.dev/felix/broker/admin"
)

// SetFormat sets the format versions that the brokers report. Until it is called, the brokers behave like a release
// that does not support finalization.
func (s *Sim) SetFormat(finalized, supported int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.format = &admin.FormatVersions{Finalized: finalized, Supported: supported}
}

// Finalize implements fleet.Upgrades.
func (s *Sim) Finalize(context.Context, string) (admin.FormatVersions, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.beginWrite("Finalize"); err != nil {
		return admin.FormatVersions{}, err
	}
	if s.format == nil {
		return admin.FormatVersions{}, &admin.Error{Code: admin.CodeNotFound, Retry: admin.RetryFatal, Message: "no such path"}
	}
	s.format = &admin.FormatVersions{Finalized: s.format.Supported, Supported: s.format.Supported}
	return *s.format, nil
}
