package oldbroker

import "strings"

// LacksPath reports whether a release up to 0.3.0 lacks the requested route.
func LacksPath(message string) bool { return strings.HasPrefix(message, "no such path") }

// LostShard reports whether a release up to 0.3.0 describes a shard whose only copy is gone.
func LostShard(message string) bool {
	return strings.Contains(message, "were lost with its broker's volume")
}

// UnknownField returns the field of a request that a message rejects as unknown, or "" for another message. The message
// includes the text of encoding/json, which has no error type for this case.
func UnknownField(message string) string {
	_, rest, _ := strings.Cut(message, `json: unknown field "`)
	field, _, _ := strings.Cut(rest, `"`)
	return field
}

// RejectsField reports whether a release up to 0.4.0 rejects a request's JSON field as unknown or not finalized.
func RejectsField(message, field string) bool {
	return UnknownField(message) == field || strings.Contains(message, `"`+field+`" requires format version`)
}

// RejectsPostgresOffset reports whether a release accepts no first offset for the restore of a Postgres stream.
func RejectsPostgresOffset(message string) bool {
	return strings.Contains(message, "got 1 first offsets for a Postgres stream")
}
