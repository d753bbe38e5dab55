package fleet

import (
	"context"

	"felix.dev/felix/broker/admin"
)

// Dialer creates admin clients for FelixBrokers. It is implemented by *Fleet and, for tests, by fleettest.World.
type Dialer interface {
	// Dial returns a client for target without connecting yet. An error means that the target or its certificates are
	// invalid, and is permanent until they change.
	Dial(ctx context.Context, target Target) (Cluster, error)
}

// Cluster is the part of the admin API that the controllers use. The methods behave like those of *admin.Client, and any
// broker may serve them. An error is either a broker's *admin.Error or a retryable *UnreachableError.
type Cluster interface {
	Members
	Streams
}

// Members manages the brokers of a cluster.
type Members interface {
	// ClusterStatus returns the cluster's status, preferably from a broker that can reach the majority.
	ClusterStatus(ctx context.Context) (admin.ClusterStatus, error)
	DrainBroker(ctx context.Context, node, requestID string) error
	UndrainBroker(ctx context.Context, node, requestID string) error
	RemoveBroker(ctx context.Context, node string, force bool, requestID string) error
	MoveReplica(ctx context.Context, group uint32, from, to, requestID string) error
	TransferLeader(ctx context.Context, group uint32, to, requestID string) error
	BalanceLeaders(ctx context.Context, requestID string) error
	SetCluster(ctx context.Context, change admin.ClusterChange, requestID string) error
}

// Streams manages the streams of a cluster.
type Streams interface {
	// Streams lists the streams of a tenant and namespace. An empty argument matches all.
	Streams(ctx context.Context, tenant, namespace string) ([]admin.Stream, error)
	Stream(ctx context.Context, name admin.Name) (admin.Stream, error)
	CreateStream(ctx context.Context, spec admin.StreamSpec, requestID string) (s admin.Stream, created bool, err error)
	UpdateStream(ctx context.Context, name admin.Name, change admin.StreamChange) (admin.Stream, error)
	DeleteStreamIf(ctx context.Context, name admin.Name, only admin.StreamCondition) error
}

var _ Cluster = (*admin.Client)(nil)
