package broker

import (
	"net"
	"slices"
)

// sharesClientPort reports whether another TCP listener of the broker is configured with the client port, in which case
// clients are served over QUIC only. A bind error does not always reveal the conflict, because macOS lets a listener on
// a specific address take connections from a wildcard listener.
func (c *Config) sharesClientPort() bool {
	host, port, _ := net.SplitHostPort(c.Listen) // Validate has already rejected a malformed address
	others := []string{c.Health.Listen}
	if !c.Admin.Disabled {
		others = append(others, c.Admin.Listen)
	}
	if c.Kafka != nil {
		others = append(others, c.Kafka.Listen)
	}
	if c.Cluster != nil {
		others = append(others, c.Cluster.Listen)
	}
	return port != "0" && slices.ContainsFunc(others, func(addr string) bool {
		otherHost, otherPort, _ := net.SplitHostPort(addr)
		return otherPort == port && (otherHost == host || !routable(host) || !routable(otherHost))
	})
}
