package salvage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/peer"
)

// methodStanding returns a Standing. Releases up to 0.5.0 lack it.
const methodStanding = "cluster.standing"

const (
	callTimeout = 3 * time.Second
	askTimeout  = 15 * time.Second
	// maxNames limits the streams that a message lists.
	maxNames = 5
	// minSpareVoters is the size of the smallest Raft group that survives the loss of a voter.
	minSpareVoters = 3
)

type standingRequest struct {
	// Instances are the instances whose data the caller has.
	Instances []string `json:"instances"`
}

// Standing describes what would happen if a removed or replaced broker joined as a new instance. The broker has to ask
// a member, because it no longer receives the catalog.
type Standing struct {
	// Instance and Peer describe the instance that is registered under the node id. They are empty if there is none.
	Instance string `json:"instance,omitempty"`
	Peer     string `json:"peer,omitempty"`
	// Returning has the streams with a lost shard on the caller's directory.
	Returning names `json:"returning"`
	// Stranded has the streams with a Durable shard that only the registered instance stores.
	Stranded names `json:"stranded"`
	// Needed reports that a Raft group would lose its majority with the registered instance.
	Needed bool `json:"needed,omitempty"`
}

// names is a list of streams that is abbreviated to maxNames.
type names struct {
	First []string `json:"first,omitempty"`
	Count int      `json:"count,omitempty"`

	last string
}

// add appends a name unless it repeats the previous one.
func (n *names) add(name string) {
	if name == n.last {
		return
	}
	n.last = name
	n.Count++
	if len(n.First) < maxNames {
		n.First = append(n.First, name)
	}
}

func (n *names) String() string {
	text := strings.Join(n.First, ", ")
	if omitted := n.Count - len(n.First); omitted > 0 {
		text += fmt.Sprintf(" and %d more", omitted)
	}
	return text
}

// assess returns the standing of a node's directory that has the data of the given instances.
func assess(st *catalog.State, node string, instances []string) Standing {
	registered, _ := st.Broker(node)
	out := Standing{Instance: registered.Instance, Peer: registered.Peer}
	for e := range st.All() {
		if e.Spec.Durability != catalog.Durable || e.Deleting {
			continue
		}
		for _, p := range e.Places {
			switch have := slices.Contains(instances, p.Instance); {
			case p.Owner != node:
			case have && p.Instance != registered.Instance:
				out.Returning.add(e.Spec.Name.String())
			case !have && p.Instance == registered.Instance:
				out.Stranded.add(e.Spec.Name.String())
			}
		}
	}
	for _, g := range st.Groups() {
		voters := slices.DeleteFunc(slices.Clone(g.Members), func(m catalog.Member) bool { return !m.Voter })
		votes := slices.Contains(voters, catalog.Member{Node: node, Instance: registered.Instance, Voter: true})
		out.Needed = out.Needed || votes && len(voters) < minSpareVoters
	}
	return out
}

// Returns reports whether the broker at the given peer address should join without cluster.rejoin: lost shards would
// return, and nothing else would be lost. The same address proves that the registered instance is not running.
func (s *Standing) Returns(peerAddr string) bool {
	return s.Returning.Count > 0 && s.Stranded.Count == 0 && !s.Needed && s.Peer == peerAddr
}

// Advice explains what the two directories store, and how to keep all of it. It returns "" if neither has a sole copy.
func (s *Standing) Advice(dataDir string) string {
	var parts []string
	if s.Returning.Count > 0 {
		parts = append(parts, "this directory has the only copy of shards of "+s.Returning.String())
	}
	if s.Stranded.Count > 0 {
		parts = append(parts, fmt.Sprintf("the directory of instance %s has the only copy of shards of %s", s.Instance, s.Stranded.String()))
	}
	switch {
	case s.Returning.Count == 0 && (s.Needed || s.Stranded.Count > 0):
		parts = append(parts, fmt.Sprintf("this directory has no lost shard, so start the broker on the directory of instance %s instead", s.Instance))
	case s.Needed:
		parts = append(parts, fmt.Sprintf("a Raft group needs instance %s: to keep everything, stop that instance, "+
			"copy this directory to %s/old in its data directory, and start it again", s.Instance, datadir.QuarantineDir))
	case s.Stranded.Count > 0:
		parts = append(parts, fmt.Sprintf("to keep everything, stop that instance, copy its data directory to %s, and start this broker with cluster.rejoin",
			filepath.Join(dataDir, datadir.QuarantineDir, s.Instance)))
	}
	return strings.Join(parts, "; ")
}

// Register installs the handler that Ask calls on other brokers.
func (s *Service) Register() {
	s.Peers.HandleCall(methodStanding, func(ctx context.Context, from string, body json.RawMessage) (any, error) {
		var req standingRequest
		if err := json.Unmarshal(body, &req); err != nil {
			return nil, &peer.Error{Code: peer.CodeBadRequest, Message: err.Error()}
		}
		if err := s.Cluster.Sync(ctx); err != nil {
			return nil, err
		}
		return assess(s.Cluster.State(), from, req.Instances), nil
	})
}

// Ask returns this broker's standing from the first member that responds, among its known peers and the join addresses.
func (s *Service) Ask(ctx context.Context, join []string) (*Standing, error) {
	dirs, err := s.directories()
	if err != nil {
		return nil, err
	}
	own := dirs[0]
	if own.Fenced {
		return &Standing{}, nil // no shard returns after a forced recovery, and the members reject this broker's calls
	}
	var req standingRequest
	for _, id := range dirs {
		if id.WrittenIn(own.Cluster) {
			req.Instances = append(req.Instances, id.Instance)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	peers := slices.DeleteFunc(own.Peers, func(node string) bool { return node == s.Node })
	err = errors.New("no peer address is known")
	for i, target := range slices.Concat(peers, join) {
		call := s.Peers.Call
		if i >= len(peers) {
			call = s.Peers.CallAddr
		}
		var standing Standing
		attempt, cancel := context.WithTimeout(ctx, callTimeout)
		err = call(attempt, target, methodStanding, req, &standing)
		cancel()
		if err == nil {
			return &standing, nil
		}
	}
	return nil, err
}
