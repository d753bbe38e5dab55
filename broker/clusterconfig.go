package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"time"

	"felix.dev/felix/broker/catalog"
)

// Cluster makes a broker one of a cluster. Zero values are the defaults in brackets.
type Cluster struct {
	// Listen is the TCP address for the other brokers (":5002").
	Listen string `json:"listen,omitempty"`
	// Advertise is the host:port by which the others reach it. A host name is looked
	// up again for each connection. Required, unless Listen names a host.
	Advertise string `json:"advertise,omitempty"`
	// Join are the peer addresses of brokers of the cluster, this one's may be among
	// them. With no data and without Join, a broker founds a cluster of its own.
	Join []string `json:"join,omitempty"`
	// Found, with Join, founds the cluster if all of Join answer that they belong to
	// none: so that all brokers of a new cluster may start at once, one with Found (false).
	Found bool `json:"found,omitempty"`
	// Founder says the same for all brokers at once: the node id of the one with Found. It
	// goes with Join, and not with Found (none).
	Founder string `json:"founder,omitempty"`
	// Rejoin has a broker that was removed from its cluster join it again when it is
	// started, as a new one, with what it had quarantined under DataDir/removed (false: it
	// refuses to start). It is for brokers whose membership follows from being started.
	Rejoin bool `json:"rejoin,omitempty"`
	// Recover forces the cluster to continue from one broker, which can lose acknowledged records (none).
	Recover *Recovery `json:"recover,omitempty"`
	// AlwaysProxy serves all shards through this broker to clients that cannot request proxying, such as the Python and
	// Rust clients, instead of redirecting them (false).
	AlwaysProxy bool `json:"always_proxy,omitempty"`
	// Zone is where the broker is; replicas are spread over zones ("").
	Zone string `json:"zone,omitempty"`
	// CAFile, CertFile and KeyFile are what brokers recognise each other by: the
	// certificate names the node. Required.
	CAFile   string `json:"ca_file,omitempty"`
	CertFile string `json:"cert_file,omitempty"`
	KeyFile  string `json:"key_file,omitempty"`
	// Groups is how many quorum groups a cluster is founded with (8), Replicas how
	// many brokers hold each of them (3), and Voters how many vote about the catalog: 1, 3
	// or 5 (5). The last two can be changed later, through the admin only.
	Groups   int `json:"groups,omitempty"`
	Replicas int `json:"replicas,omitempty"`
	Voters   int `json:"voters,omitempty"`
	// Heartbeat is how long a follower waits to hear of its leader, Election how long
	// a candidate waits for votes (500ms each), and Lease how long a leader that
	// cannot reach a majority goes on (the heartbeat).
	Heartbeat Duration `json:"heartbeat,omitzero"`
	Election  Duration `json:"election,omitzero"`
	Lease     Duration `json:"lease,omitzero"`

	// DialNet makes the connections to other brokers, below TLS; nil: TCP. Tests put
	// faults there.
	DialNet func(ctx context.Context, addr string) (net.Conn, error) `json:"-"`
}

const (
	defaultGroups   = 8
	defaultReplicas = 3
	defaultVoters   = 5
	maxGroups       = 64
	// minTimeout is what a busy machine still manages: below it elections never end.
	minTimeout = Duration(100 * time.Millisecond)
)

// nodeName is what a node of a cluster may be called: it is part of addresses and names.
var nodeName = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`)

func (c *Cluster) setDefaults(advertise string) {
	c.Listen = cmp.Or(c.Listen, ":5002")
	c.Groups = cmp.Or(c.Groups, defaultGroups)
	c.Replicas = cmp.Or(c.Replicas, defaultReplicas)
	c.Voters = cmp.Or(c.Voters, defaultVoters)
	c.Heartbeat = cmp.Or(c.Heartbeat, Duration(500*time.Millisecond))
	c.Election = cmp.Or(c.Election, c.Heartbeat)
	c.Lease = cmp.Or(c.Lease, c.Heartbeat)
	if c.Advertise != "" {
		return
	}
	if host, port, err := net.SplitHostPort(c.Listen); err == nil && routable(host) && port != "0" {
		c.Advertise = c.Listen
	} else if clientHost, _, err := net.SplitHostPort(advertise); err == nil && clientHost != "" && port != "0" {
		c.Advertise = net.JoinHostPort(clientHost, port) // one host, two ports
	}
}

// founds says whether a broker of a name is to found the cluster, if there is none.
func (c *Cluster) founds(node string) bool {
	return c.Found || len(c.Join) == 0 || c.Founder != "" && c.Founder == node
}

// settings are what a cluster is founded with. What nobody has said otherwise is not
// written down: brokers of earlier releases can read that, too.
func (c *Cluster) settings() catalog.Settings {
	s := catalog.Settings{Groups: uint32(c.Groups), Replicas: c.Replicas, Voters: c.Voters}
	if s.Voters == defaultVoters {
		s.Voters = 0
	}
	return s
}

// routable says whether others can reach a host by that name.
func routable(host string) bool {
	ip := net.ParseIP(host)
	return host != "" && (ip == nil || !ip.IsUnspecified())
}

// validate reports every problem of c, which has its defaults, in the configuration of.
func (c *Cluster) validate(of *Config) error {
	var errs []error
	fail := func(format string, args ...any) { errs = append(errs, fmt.Errorf("broker: cluster: "+format, args...)) }
	if of.DataDir == "" {
		fail("data_dir is required in a cluster")
	}
	if !nodeName.MatchString(of.NodeID) {
		fail("node_id %q: must be at most 63 lowercase letters, digits and dashes", of.NodeID)
	}
	if of.Advertise == "" {
		fail("the top-level advertise address is required: other brokers redirect clients to it")
	}
	if _, _, err := net.SplitHostPort(c.Listen); err != nil {
		fail("listen: %w", err)
	}
	if c.Advertise == "" {
		fail("advertise is required: other brokers connect to this address")
	} else if host, _, err := net.SplitHostPort(c.Advertise); err != nil || !routable(host) {
		fail("advertise %q: must be a host:port that other brokers can reach", c.Advertise)
	}
	for _, addr := range c.Join {
		if host, _, err := net.SplitHostPort(addr); err != nil || host == "" {
			fail("join %q: must be host:port", addr)
		}
	}
	if r := c.Recover; r != nil && (r.Cluster == "" || !nodeName.MatchString(r.Survivor)) {
		fail("recover requires cluster, the id of the cluster, and survivor, the node id of a broker")
	}
	if c.Founder != "" && (c.Found || len(c.Join) == 0) {
		fail("founder requires join and cannot be combined with found")
	}
	if !slices.Contains([]int{1, 3, 5}, c.Voters) {
		fail("voters: %d: must be 1, 3 or 5", c.Voters)
	}
	if c.CAFile == "" || c.CertFile == "" || c.KeyFile == "" {
		fail("ca_file, cert_file and key_file are required (generate them with 'felix cluster certs')")
	}
	if c.Groups < 1 || c.Groups > maxGroups {
		fail("groups: %d: must be between 1 and %d", c.Groups, maxGroups)
	}
	if c.Replicas < 1 || c.Replicas > 7 || c.Replicas%2 == 0 {
		fail("replicas: %d: must be 1, 3, 5 or 7", c.Replicas)
	}
	if c.Heartbeat < minTimeout || c.Election < minTimeout || c.Lease <= 0 || c.Lease > c.Heartbeat {
		fail("heartbeat %v, election %v, lease %v: heartbeat and election must be at least %v, and lease must be positive and no longer than heartbeat",
			time.Duration(c.Heartbeat), time.Duration(c.Election), time.Duration(c.Lease), time.Duration(minTimeout))
	}
	return errors.Join(errs...)
}
