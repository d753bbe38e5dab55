// Package pubsub runs `felix pub` and `felix sub` inside kubectl-felix, which cannot import this command's internal
// packages. It is not a supported API.
package pubsub
