package clusterid

import (
	"crypto/rand"
	"fmt"
	"strconv"
	"strings"
)

// parse returns the id that a cluster was bootstrapped with and its number of recoveries.
func parse(id string) (origin string, recoveries uint64) {
	origin, rest, _ := strings.Cut(id, "-r")
	count, _, _ := strings.Cut(rest, "-")
	recoveries, err := strconv.ParseUint(count, 10, 63)
	if err != nil {
		return origin, 0
	}
	return origin, recoveries
}

// Successor returns the new id of a cluster after a forced recovery. Its random suffix distinguishes two independent
// recoveries from the same id.
func Successor(id string) string {
	var nonce [4]byte
	_, _ = rand.Read(nonce[:]) // rand.Read never fails
	origin, recoveries := parse(id)
	return fmt.Sprintf("%s-r%d-%x", origin, recoveries+1, nonce)
}

// Recovered reports whether a cluster has been through a forced recovery.
func Recovered(id string) bool {
	_, recoveries := parse(id)
	return recoveries > 0
}

// Follows reports whether id can be a Successor of the old id.
func Follows(id, old string) bool {
	_, recoveries := parse(id)
	_, oldRecoveries := parse(old)
	return Supersedes(id, old) && recoveries == oldRecoveries+1
}

// Siblings reports whether two ids come from the same bootstrap through equally many, but different, recoveries.
func Siblings(a, b string) bool {
	origin, recoveries := parse(a)
	otherOrigin, otherRecoveries := parse(b)
	return a != b && origin == otherOrigin && recoveries == otherRecoveries
}

// Supersedes reports whether id comes from the same bootstrap as the old id, and has been through more recoveries.
func Supersedes(id, old string) bool {
	origin, recoveries := parse(id)
	oldOrigin, oldRecoveries := parse(old)
	return old != "" && origin == oldOrigin && recoveries > oldRecoveries
}
