package broker

import (
	"context"
	"encoding/json"
	"log/slog"
	"sync"
	"time"

	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/internal/base/sleep"
)

const (
	// methodKafkaHistory sends the caller's Kafka address, and returns the last known addresses by node ID.
	methodKafkaHistory = "kafka.history"
	// kafkaHistoryInterval is how often a broker stores changed addresses and asks for missing ones.
	kafkaHistoryInterval = 5 * time.Second
)

// kafkaHistory has each broker's last known Kafka address. Kafka IDs are derived from addresses, so a replica keeps its
// ID while it is down only if every broker knows that address.
type kafkaHistory struct{ byNode sync.Map }

func (h *kafkaHistory) get(node string) string {
	value, _ := h.byNode.Load(node)
	if addr, ok := value.(string); ok {
		return addr
	}
	return ""
}

// set ignores the empty address that a broker reports while it starts or shuts down.
func (h *kafkaHistory) set(node, addr string) {
	if addr != "" {
		h.byNode.Store(node, addr)
	}
}

// openKafkaHistory loads the stored addresses and serves them to other brokers.
func (m *member) openKafkaHistory() {
	for node, addr := range m.book.KafkaAddresses() {
		m.b.kafkaHistory.set(node, addr)
	}
	m.peers.HandleCall(methodKafkaHistory, func(_ context.Context, from string, request json.RawMessage) (any, error) {
		var addr string
		if err := json.Unmarshal(request, &addr); err != nil {
			return nil, err
		}
		m.b.kafkaHistory.set(from, addr)
		return m.knownKafkaAddresses(), nil
	})
}

// knownKafkaAddresses returns the history of the cluster's current members.
func (m *member) knownKafkaAddresses() map[string]string {
	known := make(map[string]string)
	for _, b := range m.cluster.State().Brokers() {
		if addr := m.b.kafkaHistory.get(b.NodeID); addr != "" {
			known[b.NodeID] = addr
		}
	}
	return known
}

// maintainKafkaHistory exchanges addresses once with each other broker, and stores the history, until ctx ends.
func (m *member) maintainKafkaHistory(ctx context.Context) {
	own, exchanged := m.b.server.KafkaAdvertised(), make(map[string]bool)
	m.b.kafkaHistory.set(m.self.Node, own)
	for running := true; running; running = sleep.For(ctx, kafkaHistoryInterval) == nil {
		if !m.b.capabilities.Enabled(capability.KafkaAddresses) {
			continue
		}
		current := make(map[string]bool)
		for _, b := range m.cluster.State().Brokers() {
			current[b.NodeID] = b.NodeID == m.self.Node || exchanged[b.NodeID] || m.exchangeKafkaHistory(ctx, b.NodeID, own)
		}
		for node := range exchanged {
			if _, registered := current[node]; !registered {
				m.b.kafkaHistory.byNode.Delete(node)
			}
		}
		exchanged = current
		if err := m.book.SetKafkaAddresses(m.knownKafkaAddresses()); err != nil {
			m.b.log.Warn("failed to store the brokers' Kafka addresses; retrying", slog.Any("error", err))
		}
	}
}

// exchangeKafkaHistory reports whether a broker responded. Its entries for other brokers can be stale, so they replace
// no known address.
func (m *member) exchangeKafkaHistory(ctx context.Context, with, own string) bool {
	ctx, cancel := context.WithTimeout(ctx, kafkaAddressTimeout)
	defer cancel()
	var known map[string]string
	if m.peers.Call(ctx, with, methodKafkaHistory, own, &known) != nil {
		return false
	}
	for node, addr := range known {
		m.b.kafkaHistory.byNode.LoadOrStore(node, addr)
	}
	m.b.kafkaHistory.set(with, known[with])
	return true
}
