package metrics

import "github.com/prometheus/client_golang/prometheus"

// ReviewResult is the result of a TokenReview or SubjectAccessReview.
type ReviewResult string

// Results of a Kubernetes review.
const (
	ReviewAllowed ReviewResult = "allowed"
	ReviewDenied  ReviewResult = "denied"
	ReviewFailed  ReviewResult = "failed" // the request to the API server failed
)

var reviewResults = []ReviewResult{ReviewAllowed, ReviewDenied, ReviewFailed}

// Kubernetes contains the metrics of Kubernetes authentication and authorization. Package kubeauth updates them, except
// for Withdrawn, which package service updates.
type Kubernetes struct {
	Tokens    Counters[ReviewResult]
	Access    Counters[ReviewResult]
	Review    prometheus.Histogram
	Withdrawn prometheus.Counter
}

func newKubernetes(b *builder) Kubernetes {
	return Kubernetes{
		Tokens: newCounters(b, "felix_kubernetes_token_reviews_total",
			"TokenReview requests to the Kubernetes API server, by result.", "result", reviewResults),
		Access: newCounters(b, "felix_kubernetes_access_reviews_total",
			"SubjectAccessReview requests to the Kubernetes API server, by result.", "result", reviewResults),
		Review: b.latencyHistogram("felix_kubernetes_review_seconds", "Latency of review requests to the Kubernetes API server."),
		Withdrawn: b.counter("felix_permissions_withdrawn_total",
			"Active publishers and subscriptions whose permission was revoked."),
	}
}
