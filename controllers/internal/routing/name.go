package routing

import "strings"

// Name returns the brokers' name for a value of spec.routing or spec.kafka.defaultRouting.
func Name(value string) string {
	if value == "JumpHash" {
		return "jump_hash"
	}
	return strings.ToLower(value)
}
