package wire

// Reasons for an unauthenticated error that ends an authenticated stream. The broker responds to every publish that it
// accepted before it sends the error, so unacknowledged publishes were not stored.
const (
	ReasonTokenExpired = "token_expired"
	ReasonKeyRemoved   = "key_removed"
)

// Reasons for an error caused by a tenant's limit.
const (
	ReasonTenantConnections   = "tenant_connections"
	ReasonTenantSubscriptions = "tenant_subscriptions"
	ReasonTenantPublishRate   = "tenant_publish_rate"
)

// ReasonNotDurable is the reason for rejecting a request that needs a log on a Memory stream.
const ReasonNotDurable = "not_durable"
