package wire

import "strconv"

// Code is a numeric error code. Binary acks carry the number, and JSON messages carry the name.
type Code uint16

// Error codes. docs/reference/errors.md describes each one.
const (
	CodeUnauthenticated  Code = 1
	CodeForbidden        Code = 2
	CodeNotFound         Code = 3
	CodeInvalidRequest   Code = 4
	CodeShardUnavailable Code = 5
	CodeNotLeader        Code = 6
	CodeQuorumTimeout    Code = 7
	CodeLeadershipLost   Code = 8
	CodeUnacknowledged   Code = 9
	CodeOverloaded       Code = 10
	CodeLimitExceeded    Code = 11
	CodeDraining         Code = 12
	CodeInternal         Code = 13
	CodeStorage          Code = 14
	CodeStaleClaim       Code = 15

	CodeRevoked           Code = 16
	CodeStaleWidth        Code = 17
	CodeFeatureNotEnabled Code = 18
	CodeStreamHasCommits  Code = 19
)

var codeInfo = [...]struct {
	name  string
	retry Retry
}{
	CodeUnauthenticated:  {"unauthenticated", RetryFatal},
	CodeForbidden:        {"forbidden", RetryFatal},
	CodeNotFound:         {"not_found", RetryAfter},
	CodeInvalidRequest:   {"invalid_request", RetryFatal},
	CodeShardUnavailable: {"shard_unavailable", RetryNow},
	CodeNotLeader:        {"not_leader", RetryRedirect},
	CodeQuorumTimeout:    {"quorum_timeout", RetryOutcomeUnknown},
	CodeLeadershipLost:   {"leadership_lost", RetryOutcomeUnknown},
	CodeUnacknowledged:   {"unacknowledged", RetryOutcomeUnknown},
	CodeOverloaded:       {"overloaded", RetryAfter},
	CodeLimitExceeded:    {"limit_exceeded", RetryFatal},
	CodeDraining:         {"draining", RetryNow},
	CodeInternal:         {"internal", RetryOutcomeUnknown},
	CodeStorage:          {"storage", RetryOutcomeUnknown},
	CodeStaleClaim:       {"stale_claim", RetryNow},

	CodeRevoked:           {"revoked", RetryFatal},
	CodeStaleWidth:        {"stale_width", RetryNow},
	CodeFeatureNotEnabled: {"feature_not_enabled", RetryFatal},
	CodeStreamHasCommits:  {"stream_has_commits", RetryFatal},
}

func (c Code) known() bool { return c > 0 && int(c) < len(codeInfo) }

// String returns the code's JSON name.
func (c Code) String() string {
	if c.known() {
		return codeInfo[c].name
	}
	return "code_" + strconv.Itoa(int(c))
}

// DefaultRetry returns the retry class that applies unless the sender specifies one. An unknown code is fatal.
func (c Code) DefaultRetry() Retry {
	if c.known() {
		return codeInfo[c].retry
	}
	return RetryFatal
}

// ParseCode is the inverse of Code.String. It returns false for an unknown name, which a later release may send.
func ParseCode(name string) (Code, bool) {
	for c, v := range codeInfo {
		if v.name == name && name != "" {
			return Code(c), true
		}
	}
	return 0, false
}

// Retry is an error's retry class, which specifies whether and how to retry the request.
type Retry uint8

// Retry classes.
const (
	RetryNow            Retry = 1 // not applied; retry immediately
	RetryAfter          Retry = 2 // not applied; retry after a delay
	RetryRedirect       Retry = 3 // not applied; retry at another broker
	RetryOutcomeUnknown Retry = 4 // may have been applied
	RetryFatal          Retry = 5 // a retry would fail too
)

var retryNames = [...]string{
	RetryNow:            "retry",
	RetryAfter:          "retry_after",
	RetryRedirect:       "redirect",
	RetryOutcomeUnknown: "outcome_unknown",
	RetryFatal:          "fatal",
}

func (r Retry) valid() bool { return r >= RetryNow && r <= RetryFatal }

// String returns the class's JSON name, or "fatal" for an invalid value.
func (r Retry) String() string {
	if r.valid() {
		return retryNames[r]
	}
	return retryNames[RetryFatal]
}

// ParseRetry is the inverse of Retry.String. It returns RetryFatal for an unknown name.
func ParseRetry(name string) Retry {
	for r, n := range retryNames {
		if n == name && name != "" {
			return Retry(r)
		}
	}
	return RetryFatal
}
