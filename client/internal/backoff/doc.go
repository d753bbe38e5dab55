// Package backoff computes exponential retry delays with jitter, so that clients that lost the same broker do not
// reconnect at the same time.
package backoff
