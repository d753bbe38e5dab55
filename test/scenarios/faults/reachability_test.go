package faults_test

import (
	"net"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// roundTrip publishes records that span many packets and reads them back.
func roundTrip(t *testing.T, s client.Stream, from, to *client.Client) {
	t.Helper()
	const records = 50
	r := newReader(subscribe(t, to, s, client.SubscribeConfig{Start: client.Earliest()}))
	r.check = numbered(0)
	publish(t, publisher(t, from, s), 1, 0, records, 4<<10)
	if err := r.until(bounded(t), records); err != nil {
		t.Fatal(err)
	}
}

func TestConnectsOverMTU1280(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n := newNode(t)
		n.net.EnableMTUDiscovery()
		n.Start()
		n.net.LimitDatagrams(simcluster.ClientHost, n.Name, 1280-40-8) // IPv6 and UDP headers
		c := n.dial(overQUIC)
		roundTrip(t, n.create("s"), c, c)
	})
}

func TestBrokerRelayAndClientOverIPv6(t *testing.T) {
	t.Parallel()
	probe, err := net.ListenUDP("udp6", &net.UDPAddr{IP: net.IPv6loopback})
	if err != nil {
		t.Skipf("this host has no IPv6 loopback address: %v", err)
	}
	defer probe.Close()
	ipv6 := func(c *broker.Config) { c.Listen, c.Admin.Listen = "[::1]:0", "[::1]:0" }
	n := startProcess(t, nil, ipv6)
	relay := startProcess(t, nil, ipv6, func(c *broker.Config) {
		c.NodeID = "relay"
		c.Relay = &broker.Relay{Upstream: broker.Upstream{Addrs: []string{n.cfg.Listen}, CAFile: n.id.CAFile, TokenFile: n.id.TokenFile()}}
	})
	roundTrip(t, n.create("s"), n.dial(), relay.dial())
}
