package cluster

import (
	"crypto/rand"
	"fmt"
	"strconv"
	"strings"
)

// A forced recovery changes the cluster id to ORIGIN-rN-RANDOM, where ORIGIN is the id from the
// bootstrap and N counts recoveries. The peer transport refuses connections between different
// ids and names its own in the refusal, which tells an old member that it is obsolete.

// parseClusterID returns the id that a cluster was bootstrapped with and its number of recoveries.
func parseClusterID(id string) (origin string, recoveries uint64) {
	origin, rest, _ := strings.Cut(id, "-r")
	count, _, _ := strings.Cut(rest, "-")
	recoveries, err := strconv.ParseUint(count, 10, 63)
	if err != nil {
		return origin, 0
	}
	return origin, recoveries
}

// successorID returns the id for a cluster recovered from id. The random part keeps two
// recoveries from different survivors apart.
func successorID(id string) string {
	var nonce [4]byte
	_, _ = rand.Read(nonce[:]) // never fails
	origin, recoveries := parseClusterID(id)
	return fmt.Sprintf("%s-r%d-%x", origin, recoveries+1, nonce)
}

// supersedes reports whether id has the same origin as old and more recoveries.
func supersedes(id, old string) bool {
	origin, recoveries := parseClusterID(id)
	oldOrigin, oldRecoveries := parseClusterID(old)
	return old != "" && origin == oldOrigin && recoveries > oldRecoveries
}
