// Package groupformat has the parts of a stored consumer group that both the broker and a restore handle. See
// docs/internals/formats/consumer-group.md. The functions are pure, and the broker's tests compare them with its codec.
package groupformat
