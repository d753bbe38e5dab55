package kafkagroups

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"felix.dev/felix/broker/wire"
)

// The Kafka error codes that the coordinator returns.
const (
	codeCoordinatorNotAvailable int16 = 15
	codeNotCoordinator          int16 = 16
	codeIllegalGeneration       int16 = 22
	codeInconsistentProtocol    int16 = 23
	codeInvalidGroupID          int16 = 24
	codeUnknownMemberID         int16 = 25
	codeInvalidSessionTimeout   int16 = 26
	codeRebalanceInProgress     int16 = 27
	codeInvalidRequest          int16 = 42
	codeMemberIDRequired        int16 = 79
	codeGroupMaxSizeReached     int16 = 81
	codeFencedInstanceID        int16 = 82

	// CodeLoadInProgress, CodeNonEmptyGroup and CodeGroupNotFound reject the deletion of a group.
	CodeLoadInProgress int16 = 14
	CodeNonEmptyGroup  int16 = 68
	CodeGroupNotFound  int16 = 69
)

const (
	// MaxNameBytes limits the name of a group, a static member or a protocol.
	MaxNameBytes = 255
	// maxMemberIDBytes is more than the length of any ID that the coordinator issues.
	maxMemberIDBytes = 512
	// maxMembers limits the members of a group, and the IDs that it has issued to clients that have not joined yet.
	maxMembers   = 10_000
	maxProtocols = 32
	// maxGroupBytes limits a group's memory, so that its description fits in a frame between brokers.
	maxGroupBytes = 12 << 20

	// The limits of a session timeout. Apache Kafka's minimum is 6 s by default, but can be configured.
	minSession, maxSession = time.Second, 30 * time.Minute
)

// Explain returns the limits that an error code of the coordinator stands for, or "" if the code is not about a limit.
func Explain(code int16) string {
	switch code {
	case codeInvalidGroupID:
		return fmt.Sprintf("a group name must be 1 to %d bytes of UTF-8", MaxNameBytes)
	case codeInvalidSessionTimeout:
		return fmt.Sprintf("the session timeout must be between %v and %v", minSession, maxSession)
	case codeInvalidRequest:
		return fmt.Sprintf("a member is limited to %d protocols, %d topics, and names of %d bytes of UTF-8", maxProtocols, maxMembers, MaxNameBytes)
	case codeGroupMaxSizeReached:
		return fmt.Sprintf("a group is limited to %d members and %d MiB", maxMembers, maxGroupBytes>>20)
	case codeCoordinatorNotAvailable:
		return "the coordinator has no memory for the group, or could not load or store its members in time"
	}
	return ""
}

// ValidName reports whether a group may have the given name.
func ValidName(name string) bool {
	return name != "" && len(name) <= MaxNameBytes && utf8.ValidString(name)
}

// Validate returns the Kafka error code for a request that no coordinator would accept, or 0.
func Validate(m *wire.KafkaGroup) int16 {
	invalid := func(s string) bool { return s != "" && !ValidName(s) }
	// A slash would let a name continue into the next part of a permission's path.
	notPathPart := func(s string) bool { return !ValidName(s) || strings.Contains(s, "/") }
	switch {
	case !ValidName(m.Group) && (m.Op != wire.KafkaList || m.Group != ""):
		return codeInvalidGroupID
	case len(m.Member.ID) > maxMemberIDBytes || !utf8.ValidString(m.Member.ID):
		return codeUnknownMemberID
	case invalid(m.Member.Instance), invalid(m.Member.ClientID), invalid(m.Member.Host), invalid(m.ProtocolType), invalid(m.Protocol),
		len(m.Assignments) > maxMembers, len(m.Member.Streams) > maxMembers, notPathPart(m.TenantID), notPathPart(m.Namespace),
		slices.ContainsFunc(m.Member.Streams, notPathPart), slices.ContainsFunc(m.Granted, notPathPart),
		slices.ContainsFunc(m.Assignments, func(a wire.KafkaBlob) bool { return !utf8.ValidString(a.Name) }):
		return codeInvalidRequest
	case m.Op != wire.KafkaJoin:
		return 0
	case millis(m.SessionMS) < minSession || millis(m.SessionMS) > maxSession:
		return codeInvalidSessionTimeout
	case m.ProtocolType == "" || len(m.Protocols) == 0:
		return codeInconsistentProtocol
	case len(m.Member.Streams) == 0, len(m.Protocols) > maxProtocols,
		slices.ContainsFunc(m.Protocols, func(p wire.KafkaBlob) bool { return !ValidName(p.Name) }):
		return codeInvalidRequest
	}
	return 0
}
