package admin

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"
)

const signOutsPath = revocationsPath + "/sign-outs"

const (
	signOutsPerPage = 2000
	// signOutsPerMerge is a number of sign-outs that fits in a request body, however their texts are escaped.
	signOutsPerMerge = 200
)

// SignOut rejects one token of a subject, or the tokens of one of its login sessions.
type SignOut struct {
	// Tenant of the tokens.
	Tenant string `json:"tenant"`
	// Subject of the tokens.
	Subject string `json:"subject"`
	// The jti claim of one token, or the sid claim that a session's tokens share.
	ID string `json:"id"`
	// When the last of the tokens expires. Brokers remove the entry about two minutes later.
	Expires time.Time `json:"expires"`
	// When the tokens were revoked.
	RevokedAt time.Time `json:"revoked_at"`
}

// SignOutRequest revokes a token or a session by its ID. Repeating it only raises the expiry.
type SignOutRequest struct {
	// Tenant of the tokens.
	Tenant string `json:"tenant"`
	// Subject of the tokens.
	Subject string `json:"subject"`
	// The jti claim of one token, or the sid claim that a session's tokens share.
	ID string `json:"id"`
	// When the last of the tokens expires. A token with a later expiry would be accepted again.
	Expires time.Time `json:"expires"`
}

// SignOutResult reports a stored sign-out.
type SignOutResult struct {
	// The stored entry.
	SignOut SignOut `json:"sign_out"`
	// Brokers and connected relays that have not confirmed the change. Repeat the request to check again.
	Unconfirmed []Unconfirmed `json:"unconfirmed,omitempty"`
}

// SignOutList is a page of a tenant's sign-outs, in the order in which they were stored.
type SignOutList struct {
	// The entries.
	SignOuts []SignOut `json:"sign_outs"`
	// Value of the parameter after that selects the later entries, including future ones. Set only in responses.
	Position string `json:"position,omitempty"`
	// Whether later entries exist already.
	More bool `json:"more,omitempty"`
}

// SignOutSummary describes a tenant's sign-outs.
type SignOutSummary struct {
	// The tenant.
	Tenant string `json:"tenant"`
	// Number of entries.
	Count int `json:"count"`
	// Position after the latest entry.
	Position string `json:"position"`
}

// SignOutQuery selects sign-outs.
type SignOutQuery struct {
	// Tenant is required.
	Tenant string
	// Subject, if set, selects the entries of one subject.
	Subject string
	// After, if set, is the Position of an earlier result, and selects the entries that were stored since.
	After string
}

// SignOut rejects a token, or the tokens of a login session, and ends their subscriptions. The subject's other tokens stay
// valid. It waits a few seconds for brokers and relays to confirm. It requires format version 10.
func (c *Client) SignOut(ctx context.Context, req SignOutRequest) (r SignOutResult, err error) {
	_, err = c.do(ctx, http.MethodPost, signOutsPath, nil, req, &r)
	return r, err
}

// SignOuts returns all pages of the selected sign-outs.
func (c *Client) SignOuts(ctx context.Context, q SignOutQuery) (SignOutList, error) {
	all := SignOutList{SignOuts: []SignOut{}, Position: q.After}
	for {
		params := url.Values{}
		for name, value := range map[string]string{"tenant": q.Tenant, "subject": q.Subject, "after": all.Position} {
			if value != "" {
				params.Set(name, value)
			}
		}
		var page SignOutList
		if _, err := c.do(ctx, http.MethodGet, signOutsPath, params, nil, &page); err != nil {
			return SignOutList{}, err
		}
		all.SignOuts = append(all.SignOuts, page.SignOuts...)
		all.Position = page.Position
		if !page.More {
			return all, nil
		}
	}
}

// MergeSignOuts adds entries of one tenant that SignOuts returned, from a backup or another cluster. Brokers skip those
// that have expired, so the call can be repeated and the entries can be old.
func (c *Client) MergeSignOuts(ctx context.Context, entries []SignOut) error {
	for page := range slices.Chunk(entries, signOutsPerMerge) {
		if _, err := c.do(ctx, http.MethodPost, signOutsPath+"/merge", nil, SignOutList{SignOuts: page}, nil); err != nil {
			return err
		}
	}
	return nil
}
