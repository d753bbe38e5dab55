package adminapi

import (
	"context"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/lifecycle/metadata"
)

func formatVersions(v cluster.Versions) admin.FormatVersions {
	return admin.FormatVersions{
		Finalized: v.Finalized, Supported: v.Supported, Blockers: v.Blockers,
		Changes: capability.Changes(capability.Version(v.Finalized), capability.Version(v.Supported)),
	}
}

// FormatVersions implements admin.Upgrades.
func (a Cluster) FormatVersions(ctx context.Context) (admin.FormatVersions, error) {
	s := a.Cluster.Status(ctx)
	if s.Cluster == "" {
		return admin.FormatVersions{}, unavailableError("the broker has not joined its cluster yet")
	}
	return formatVersions(s.Versions), nil
}

// Finalize implements admin.Upgrades.
func (a Cluster) Finalize(ctx context.Context) (admin.FormatVersions, error) {
	v, err := a.Cluster.Finalize(ctx)
	return formatVersions(v), clusterError(err)
}

// Standalone implements admin.Upgrades for a standalone broker.
type Standalone struct {
	Store        *metadata.File
	Capabilities *capability.Gate
}

// FormatVersions implements admin.Upgrades.
func (a Standalone) FormatVersions(context.Context) (admin.FormatVersions, error) {
	return formatVersions(cluster.Versions{Finalized: int(a.Capabilities.Finalized()), Supported: int(a.Capabilities.Supported())}), nil
}

// Finalize implements admin.Upgrades.
func (a Standalone) Finalize(ctx context.Context) (admin.FormatVersions, error) {
	if err := a.Store.Finalize(a.Capabilities.Supported()); err != nil {
		return admin.FormatVersions{}, err
	}
	return a.FormatVersions(ctx)
}
