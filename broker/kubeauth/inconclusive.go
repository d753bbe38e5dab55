package kubeauth

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
)

// inconclusiveFor is how long denials that report a failure count as an outage. It is limited because a webhook that
// stays broken adds its error to every real denial.
const inconclusiveFor = time.Minute

var (
	errInconclusive = errors.New("the Kubernetes API server could not complete the review")

	missingRole = regexp.MustCompile(`(?i)(rbac: )?(cluster)?roles?(\.rbac\.authorization\.k8s\.io)? "[^"]*" not found`)
	// A TokenReview has an error for every rejected token, so only the text identifies a failed authenticator.
	failedAuthenticator = regexp.MustCompile(`(?i)context (deadline exceeded|canceled)|timeout|timed out|dial tcp|\bEOF\b|` +
		`connection (refused|reset|lost)|etcdserver:|not initialized|fetching keys|internal error|too many requests|` +
		`an error on the server|the server (is currently|was) unable`)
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
	if s.Authenticated || !failedAuthenticator.MatchString(s.Error) {
		return ""
	}
	return s.Error
}

// checkConclusive returns an error for a review that reports a failure, unless such reviews have lasted inconclusiveFor.
func (c *reviewCache[K, V]) checkConclusive(failure string) error {
	if failure == "" {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.inconclusive.add(c.owner.cfg.Now()); c.inconclusive.duration() >= inconclusiveFor {
		return nil
	}
	return fmt.Errorf("%w: %.500s", errInconclusive, failure)
}
