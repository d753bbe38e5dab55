package broker

import (
	"net"
	"slices"
)

// sharesClientPort reports whether one of the broker's other TCP listeners has the port number of the client port. That
// listener keeps the port. A failed bind does not always reveal the conflict: macOS lets a specific address take
// connections from a wildcard one.
func (c *Config) sharesClientPort() bool {
	host, port, _ := net.SplitHostPort(c.Listen) // a malformed address fails validation
	others := []string{c.Health.Listen}
	if !c.Admin.Disabled {
		others = append(others, c.Admin.Listen)
	}
	if c.Cluster != nil {
		others = append(others, c.Cluster.Listen)
	}
	return port != "0" && slices.ContainsFunc(others, func(addr string) bool {
		otherHost, otherPort, _ := net.SplitHostPort(addr)
		return otherPort == port && (otherHost == host || !routable(host) || !routable(otherHost))
	})
}
