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
