package admin

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"
)

const revocationsPath = "/v1/revocations"

// revocationsPerPage is a number of entries that fits in a request body, however their subjects are escaped.
const revocationsPerPage = 250

// Revocation rejects the tokens of a subject that were issued before a cutoff.
type Revocation struct {
	// Tenant of the tokens. It is empty for the certificates of mirrors, whose subject is felix://mirror.
	Tenant string `json:"tenant"`
	// Subject of the tokens.
	Subject string `json:"subject"`
	// Tokens with an earlier iat claim, or without one, are rejected. Omitted if the revocation was lifted or has expired.
	Cutoff time.Time `json:"cutoff,omitzero"`
	// When the revocation ends. Omitted if it lasts until it is lifted.
	Expires time.Time `json:"expires,omitzero"`
	// When the subject was last revoked.
	RevokedAt time.Time `json:"revoked_at"`
	// The revoked_at of the latest revocation that was lifted. Copies of it and of earlier ones have no effect.
	LiftedThrough time.Time `json:"lifted_through,omitzero"`
	// The expires of the latest revocation that has expired. Copies that expire no later have no effect.
	ExpiredThrough time.Time `json:"expired_through,omitzero"`
	// When a revocation of the subject was last lifted or expired.
	EndedAt time.Time `json:"ended_at,omitzero"`
}

// RevokeRequest revokes a subject. Repeating it only raises the cutoff and the expiry.
type RevokeRequest struct {
	// Tenant of the tokens.
	Tenant string `json:"tenant"`
	// Subject of the tokens.
	Subject string `json:"subject"`
	// Tokens issued before this time are rejected. Defaults to one minute from now, which allows for clock skew.
	Cutoff time.Time `json:"cutoff,omitzero"`
	// Time after which the revocation ends. Defaults to never.
	Keep Duration `json:"keep,omitzero"`
}

// LiftRequest lifts a subject's revocation.
type LiftRequest struct {
	// Tenant of the tokens.
	Tenant string `json:"tenant"`
	// Subject of the tokens.
	Subject string `json:"subject"`
}

// RevocationResult reports a stored revocation or lift.
type RevocationResult struct {
	// The subject's entry after the change.
	Revocation Revocation `json:"revocation"`
	// Brokers and connected relays that have not confirmed the change. Repeat the request to check again.
	Unconfirmed []Unconfirmed `json:"unconfirmed,omitempty"`
}

// Unconfirmed is a broker or relay that may still use an earlier revocation list.
type Unconfirmed struct {
	// Either broker or relay.
	Kind string `json:"kind"`
	// Node id or address.
	Name string `json:"name"`
	// Explanation, whose wording may change between releases.
	Reason string `json:"reason"`
	// Whether the relay will not apply the change until it is upgraded or reconfigured.
	Ignores bool `json:"ignores,omitempty"`
}

// RevocationList is a page of revocations, ordered by tenant and subject.
type RevocationList struct {
	// The entries.
	Revocations []Revocation `json:"revocations"`
	// Value of the parameter after for the next page. Omitted on the last page.
	Next string `json:"next,omitempty"`
	// Changes whenever an entry of the selected tenants does. Set only in responses.
	Revision string `json:"revision,omitempty"`
	// The selected tenants that have sign-outs, which have their own list and do not affect the revision. Set only in responses.
	SignOuts []SignOutSummary `json:"sign_outs,omitempty"`
}

// RevocationQuery selects revocations.
type RevocationQuery struct {
	// Tenant selects one tenant. If empty, it selects every list that the caller may read.
	Tenant string
	// Lifted includes the entries that record a lift or an expiry, which a copy of the list needs.
	Lifted bool
	// CopiesSignOuts declares that the caller copies the sign-outs too. With Lifted alone, brokers log a warning if the
	// copy omits any.
	CopiesSignOuts bool
	// UnlessRevision omits all entries if the revision still has this value.
	UnlessRevision string
}

// Revoke rejects a subject's tokens and ends their sessions. It waits a few seconds for brokers and relays to confirm.
func (c *Client) Revoke(ctx context.Context, req RevokeRequest) (r RevocationResult, err error) {
	_, err = c.do(ctx, http.MethodPost, revocationsPath, nil, req, &r)
	return r, err
}

// LiftRevocation accepts a subject's tokens again. It fails with CodeNotFound if the subject was never revoked.
func (c *Client) LiftRevocation(ctx context.Context, tenant, subject string) (r RevocationResult, err error) {
	_, err = c.do(ctx, http.MethodPost, revocationsPath+"/lift", nil, LiftRequest{tenant, subject}, &r)
	return r, err
}

// Revocations returns all pages of the selected revocations. The revision is that of the first page, so a change between
// pages makes it outdated.
func (c *Client) Revocations(ctx context.Context, q RevocationQuery) (all RevocationList, err error) {
	params := url.Values{}
	for name, value := range map[string]string{"tenant": q.Tenant, "unless_revision": q.UnlessRevision} {
		if value != "" {
			params.Set(name, value)
		}
	}
	if q.Lifted {
		params.Set("lifted", "true")
	}
	if q.CopiesSignOuts {
		params.Set("copies_sign_outs", "true")
	}
	for {
		var page RevocationList
		if _, err := c.do(ctx, http.MethodGet, revocationsPath, params, nil, &page); err != nil {
			return RevocationList{}, err
		}
		if all.Revision == "" {
			all.Revision, all.SignOuts = page.Revision, page.SignOuts
		}
		if all.Revocations = append(all.Revocations, page.Revocations...); page.Next == "" {
			return all, nil
		}
		params.Del("unless_revision")
		params.Set("after", page.Next)
	}
}

// MergeRevocations adds entries that Revocations returned, from a backup or another cluster. Each subject keeps its
// highest cutoff that was not lifted, so the call can be repeated and the entries can be old.
func (c *Client) MergeRevocations(ctx context.Context, entries []Revocation) error {
	// Lifts come first, because they free capacity.
	entries = slices.SortedStableFunc(slices.Values(entries), func(a, b Revocation) int { return a.Cutoff.Compare(b.Cutoff) })
	for page := range slices.Chunk(entries, revocationsPerPage) {
		if _, err := c.do(ctx, http.MethodPost, revocationsPath+"/merge", nil, RevocationList{Revocations: page}, nil); err != nil {
			return err
		}
	}
	return nil
}
