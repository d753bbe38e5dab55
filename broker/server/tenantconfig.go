package server

import (
	"errors"
	"fmt"
	"maps"
	"slices"
)

// TenantLimits limits each tenant's use of one broker.
type TenantLimits struct {
	// Default applies separately to each tenant that has no entry in Tenants.
	Default TenantLimit `json:"default,omitzero"`
	// Tenants replaces Default as a whole for the named tenants.
	Tenants map[string]TenantLimit `json:"tenants,omitempty"`
}

// TenantLimit is one tenant's limits. Zero means unlimited, except for PublishBurstBytes.
type TenantLimit struct {
	Connections   int `json:"connections,omitempty"`
	Subscriptions int `json:"subscriptions,omitempty"`
	// PublishBytesPerSecond limits the publish rate. Faster publishes are delayed, or rejected if the delay would
	// exceed Config.PublishIngressWait. Each record counts as its payload size plus 4 bytes.
	PublishBytesPerSecond int64 `json:"publish_bytes_per_second,omitempty"`
	// PublishBurstBytes is how many bytes a tenant can publish at once above its rate. Defaults to
	// PublishBytesPerSecond.
	PublishBurstBytes int64 `json:"publish_burst_bytes,omitempty"`
}

func (l *TenantLimits) forTenant(tenant string) TenantLimit {
	if own, ok := l.Tenants[tenant]; ok {
		return own
	}
	return l.Default
}

func (l *TenantLimits) validate() error {
	errs := []error{l.Default.validate("default")}
	for _, name := range slices.Sorted(maps.Keys(l.Tenants)) {
		errs = append(errs, l.Tenants[name].validate("tenants."+name))
	}
	return errors.Join(errs...)
}

func (l TenantLimit) validate(field string) error {
	if min(l.Connections, l.Subscriptions) < 0 || min(l.PublishBytesPerSecond, l.PublishBurstBytes) < 0 {
		return fmt.Errorf("server: tenant_limits.%s: limits must not be negative; use 0 for no limit", field)
	}
	return nil
}
