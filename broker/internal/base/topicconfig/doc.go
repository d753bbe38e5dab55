// Package topicconfig encodes the Kafka topic settings that a stream stores as text: NAME=VALUE entries, sorted by name
// and separated by semicolons. A patch has the same form, and an entry without "=" deletes its setting.
//
// The package does not interpret settings. It has no state, so its functions are safe for concurrent use.
package topicconfig
