package kubeauth

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
)

// inconclusiveFor is how long a key's denials that report a failure count as an outage. It is limited because a webhook that
// stays broken adds its error to every real denial.
const inconclusiveFor = time.Minute

var (
	errInconclusive = errors.New("the Kubernetes API server could not complete the review")

	missingRole = regexp.MustCompile(`(?i)(rbac: )?(cluster)?roles?(\.rbac\.authorization\.k8s\.io)? "[^"]*" not found`)
	// A TokenReview has an error for every rejected token, so only the text identifies a failed authenticator.
	failedAuthenticator = regexp.MustCompile(`(?i)context (deadline exceeded|canceled)|timeout|timed out|dial tcp|\bEOF\b|` +
		`connection (refused|reset|lost)|etcdserver:|not initialized|fetching keys|internal error|too many requests|` +
		`an error on the server|the server (is currently|was) unable`)
	// deletedOwner matches the rejection of a token whose ServiceAccount, pod or Secret is gone. The error can also
	// contain the ServiceAccount's name and the failures of other authenticators, which do not make it inconclusive.
	deletedOwner = regexp.MustCompile(`serviceaccounts? "[^"]*" not found|service account \S+ has been deleted|` +
		`UID \(\S*\) does not match|token has been invalidated`)
	// outsideValidity matches a rejection that depends on the API server's clock. It cannot match an object's name.
	outsideValidity = regexp.MustCompile(`(?i)token (has expired|is expired|(is )?not valid yet|(is )?issued in the future)`)
)

// accessFailure returns the failure that may have caused a denial, or "" if the review is conclusive. An explicit denial
// is conclusive. So is a missing Role, because deleting a Role revokes access.
func accessFailure(s *authorizationv1.SubjectAccessReviewStatus) string {
	if s.Allowed || s.Denied || strings.Trim(missingRole.ReplaceAllString(s.EvaluationError, ""), "[], ") == "" {
		return ""
	}
	return s.EvaluationError
}

// tokenFailure returns the failure that may have caused a token's rejection, or "" if the review is conclusive.
func tokenFailure(s *authenticationv1.TokenReviewStatus) string {
	if s.Authenticated || !failedAuthenticator.MatchString(s.Error) || deletedOwner.MatchString(s.Error) {
		return ""
	}
	return s.Error
}

// checkConclusive records the failure that a completed review of key reports, and returns it as an error. Once the key's
// reviews have been inconclusive for inconclusiveFor, the failure is persistent and the key's retained grant is removed.
func (c *reviewCache[K, V]) checkConclusive(key K, failure string) (persistent bool, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if failure == "" {
		c.inconclusive.Remove(key)
		return false, nil
	}
	now := c.owner.cfg.Now()
	since, _ := c.inconclusive.Peek(key)
	since = cmp.Or(since, now)
	if e, ok := c.allowed.Peek(key); ok { // a grant has its own copy, so that an eviction cannot prolong it
		e.inconclusiveSince = cmp.Or(e.inconclusiveSince, since)
		since = e.inconclusiveSince
	}
	c.inconclusive.Add(key, since)
	if persistent = now.Sub(since) >= inconclusiveFor; persistent {
		c.allowed.Remove(key)
	}
	return persistent, fmt.Errorf("%w: %.500s", errInconclusive, failure)
}
