package cluster

import (
	"errors"
	"strings"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/quorum"
)

// rejoinAdvice follows the cause in the error of a removed or replaced broker.
const rejoinAdvice = "do not delete this data directory, which may have the only copy of Durable shards. " +
	"To join as a new instance and serve them again, start the broker with cluster.rejoin"

// rebuildAdvice is the remedy for a data directory whose cluster state is unusable. Its Durable shards are not affected.
const rebuildAdvice = "keep this data directory, which may have the only copy of Durable shards. To rebuild the broker from the other replicas " +
	"and serve those shards again, move it to removed/old in a new, empty data directory, and start the broker there with the other brokers in cluster.join"

// foreignAdvice is the remedy for a data directory of another cluster.
const foreignAdvice = "correct the join addresses or the data directory; to join this cluster instead, " +
	"use an empty data directory and keep this one, which may have the only copy of its streams"

// removedOrReplacedError is like removedError, but names the instance that replaced self if the catalog has one.
func removedOrReplacedError(st *catalog.State, self quorum.Server) error {
	if b, ok := st.Broker(self.Node); ok && b.Instance != self.Instance {
		return permanentError(CodeRemoved, "broker %s is now registered in cluster %s with a different data directory (%s) than this one (%s): %s",
			self.Node, st.Cluster(), b.Instance, self.Instance, rejoinAdvice)
	}
	return removedError(self, st.Cluster())
}

func removedError(self quorum.Server, cluster string) error {
	return permanentError(CodeRemoved, "broker %s was removed from cluster %s: %s", self, cluster, rejoinAdvice)
}

// removalCause returns the message of an ErrRemoved without its advice, or "" for another error.
func removalCause(err error) string {
	e, ok := errors.AsType[*Error](err)
	if !ok || e.Code != CodeRemoved {
		return ""
	}
	cause, _, _ := strings.Cut(e.Message, ": ")
	return cause
}

// withRejoinAdvice replaces the advice in a leader's rejection of a removed or replaced broker. Releases up to 0.5.0
// advise deleting the data directory. Other errors are returned unchanged.
func withRejoinAdvice(err error) error {
	if cause := removalCause(err); cause != "" {
		return permanentError(CodeRemoved, "%s: %s", cause, rejoinAdvice)
	}
	return err
}

// removalOutcome returns the error with which a broker stops after its removal or replacement. That is a
// decommissionedError only if the broker was drained and removed, and owns no Durable shard.
//
// A replacement is never requested, so it is a failure even during a drain. st is the broker's last catalog. If that is
// stale, it errs on the safe side: the broker cannot have stored a shard that it never learned of.
func removalOutcome(err error, st *catalog.State, self quorum.Server, drained bool) error {
	cause := removalCause(err)
	if shards, example := soleCopies(st, self); shards > 0 {
		return permanentError(CodeRemoved, "%s, but its disk may have the only copy of %d Durable shards, such as one of %s: %s", cause, shards, example, rejoinAdvice)
	}
	// All releases mention the other data directory in the cause of a replacement.
	if replaced := strings.Contains(cause, "data directory"); replaced || !drained {
		return err
	}
	return decommissionedError{permanentError(CodeRemoved, "%s after its drain", cause)}
}

// soleCopies returns the number of Durable shards that an instance owns, and the stream of one of them.
func soleCopies(st *catalog.State, owner quorum.Server) (shards int, example string) {
	for e := range st.All() {
		if e.Spec.Durability != catalog.Durable || e.Deleting {
			continue
		}
		for _, p := range e.Places {
			if p.Owner == owner.Node && p.Instance == owner.Instance {
				shards++
				example = e.Spec.Name.String()
			}
		}
	}
	return shards, example
}
