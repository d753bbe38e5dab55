package wire

import (
	"time"

	"felix.dev/felix/internal/rules/revocation"
)

// Relays use these messages to copy a tenant's revocation list. They have no feature bit: an older broker responds with
// Unsupported.
var _ = register(
	func() Message { return new(RevocationFetch) },
	func() Message { return new(RevocationPage) },
)

// RevocationFetch requests the changes to a tenant's revocation list. The response is RevocationPage.
type RevocationFetch struct {
	TenantID string `json:"tenant_id"`
	// Relay is the sender's id, as in StreamShards.Via.
	Relay string `json:"relay"`
	// Revision and Source are those of the last list that the sender has merged completely.
	Revision uint64 `json:"revision,omitempty"`
	Source   uint64 `json:"source,omitempty"`
	// After is the last subject of the previous page. It is empty for the first page.
	After string `json:"after,omitempty"`
	// WaitMS is how long the receiver may wait for a list with another Revision or Source.
	WaitMS uint32 `json:"wait_ms,omitempty"`
	// Initial reports that the sender has no list yet, so the receiver responds as soon as it has one.
	Initial bool `json:"initial,omitempty"`
	// Downstream lists the relays below the sender.
	Downstream []revocation.RelayReport `json:"downstream,omitempty"`
	// SignOuts requests the tenant's sign-outs too.
	SignOuts *revocation.SignOutPosition `json:"sign_outs,omitempty"`
}

// MessageType returns "revocation_fetch".
func (*RevocationFetch) MessageType() string { return "revocation_fetch" }

// Target implements ShardRequest. It names no stream, because any broker serves the request.
func (m *RevocationFetch) Target() Target {
	return Target{Tenant: m.TenantID, Repeatable: true, Wait: time.Duration(m.WaitMS) * time.Millisecond}
}

// RevocationPage is the response to RevocationFetch.
type RevocationPage struct {
	// Revision is a hash of the sender's revoked subjects. Source identifies the broker's list, with its sign-outs, that
	// the sender's list includes.
	Revision uint64 `json:"revision,omitempty"`
	Source   uint64 `json:"source,omitempty"`
	// Instance identifies the sender's copy of the list. The pages of different instances do not form a complete list.
	Instance uint64 `json:"instance,omitempty"`
	// AgeMS is the time since the list was known to be current.
	AgeMS uint64 `json:"age_ms,omitempty"`
	// Pending reports that the sender is a relay that still waits for its first list. The page is then empty.
	Pending bool `json:"pending,omitempty"`
	// Declined reports that the sender, or a relay above it, is not given the list by its upstream.
	Declined bool `json:"declined,omitempty"`
	// Entries are ordered by subject. More reports that another page follows.
	Entries []revocation.WireEntry `json:"entries,omitempty"`
	More    bool                   `json:"more,omitempty"`
	// SignOuts is nil unless they were requested and the sender's release has them.
	SignOuts *revocation.SignOutPage `json:"sign_outs,omitempty"`
}

// MessageType returns "revocation_page".
func (*RevocationPage) MessageType() string { return "revocation_page" }
