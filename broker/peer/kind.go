package peer

import "fmt"

// Kind identifies the traffic that a connection carries. It is sent in the hello, so its values must not change.
type Kind byte

// The kinds of connections.
const (
	KindRaft    Kind = 'R' // Raft messages
	KindForward Kind = 'F' // publishes forwarded to a shard's owner
	KindFetch   Kind = 'P' // records and state fetched by a replica or by the destination of a shard move
	KindProxy   Kind = 'S' // subscriptions that a broker proxies for its clients
	KindCall    Kind = 'C' // request-response calls, served by the transport itself
)

func (k Kind) String() string {
	switch k {
	case KindRaft:
		return "raft"
	case KindForward:
		return "forward"
	case KindFetch:
		return "fetch"
	case KindProxy:
		return "proxy"
	case KindCall:
		return "call"
	}
	return fmt.Sprintf("kind 0x%02x", byte(k))
}
