package revocation

// RelayReport describes how a relay follows a revocation list.
type RelayReport struct {
	// ID is empty for a relay that has only forwarded requests.
	ID string `json:"id,omitempty"`
	// Host is the IP address from which the relay connects.
	Host string `json:"host,omitempty"`
	// State is "polling", "lapsed", "denied", "silent" or "omitted".
	State string `json:"state"`
	// Source is the relay's last wire.RevocationFetch.Source.
	Source uint64 `json:"source,omitempty"`
	// SignOuts reports that the relay requests sign-outs. An earlier relay drops this field from the reports that it passes
	// on, as it does the sign-outs.
	SignOuts bool `json:"sign_outs,omitempty"`
}

// WireEntry is an Entry in a wire.RevocationPage. Times are in Unix milliseconds.
type WireEntry struct {
	Subject        string `json:"subject"`
	Cutoff         *int64 `json:"cutoff,omitempty"`
	Expires        *int64 `json:"expires,omitempty"`
	RevokedAt      *int64 `json:"revoked_at,omitempty"`
	LiftedThrough  *int64 `json:"lifted_through,omitempty"`
	ExpiredThrough *int64 `json:"expired_through,omitempty"`
	EndedAt        *int64 `json:"ended_at,omitempty"`
}

// SignOutPosition is the part of a wire.RevocationFetch that requests sign-outs.
type SignOutPosition struct {
	// Instance and After are the wire.RevocationPage.Instance and the SignOutPage.Position of the last merged page.
	Instance uint64 `json:"instance,omitempty"`
	After    uint64 `json:"after,omitempty"`
}

// SignOutPage has the sign-outs in a wire.RevocationPage. Times are in Unix milliseconds.
type SignOutPage struct {
	Entries []WireSignOut `json:"entries,omitempty"`
	// Position is the Sequence through which the receiver now has all sign-outs. More reports that later ones exist.
	Position uint64 `json:"position,omitempty"`
	More     bool   `json:"more,omitempty"`
	// ExpiredThrough removes the sign-outs that expire at or before it.
	ExpiredThrough *int64 `json:"expired_through,omitempty"`
}

// WireSignOut is a SignOut in a SignOutPage.
type WireSignOut struct {
	Subject   string `json:"subject"`
	ID        string `json:"id"`
	Expires   int64  `json:"expires"`
	RevokedAt int64  `json:"revoked_at"`
}
