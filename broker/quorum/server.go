package quorum

import (
	"fmt"
	"strings"
)

// Server identifies a group member: a broker together with its current data directory. A broker whose volume
// was wiped is a different server, so it can never vote under its former identity.
type Server struct{ Node, Instance string }

// String returns the server's raft id, "node.instance". It is also the raft address, because the node's
// network address is resolved at each dial.
func (s Server) String() string { return s.Node + "." + s.Instance }

// ParseServer is the inverse of Server.String. A node id may contain dots, but an instance may not.
func ParseServer(id string) (Server, error) {
	i := strings.LastIndexByte(id, '.')
	if i <= 0 || i == len(id)-1 {
		return Server{}, fmt.Errorf("quorum: server id %q: want node.instance", id)
	}
	return Server{Node: id[:i], Instance: id[i+1:]}, nil
}

// Validate returns an error if the server cannot be encoded as an id.
func (s Server) Validate() error {
	if s.Node == "" || s.Instance == "" || strings.ContainsRune(s.Instance, '.') || len(s.String()) > maxServerBytes {
		return fmt.Errorf("quorum: server %q: want a node and an instance without a dot, together at most %d bytes",
			s.String(), maxServerBytes)
	}
	return nil
}

// maxServerBytes limits the length of a server's raft id. Validate rejects longer ids.
const maxServerBytes = 256
