package service

import (
	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/internal/base/heap"
	"felix.dev/felix/internal/transport/rawio"
)

// SocketMemory charges the unsent data of client sockets to the memory budget.
type SocketMemory struct{ Budget *memory.Budget }

// UnderPressure implements rawio.Budget.
func (m SocketMemory) UnderPressure() bool { return m.Budget.UnderPressure() }

// Watch implements rawio.Budget.
func (m SocketMemory) Watch(q *rawio.SendQueue) { m.Budget.Watch(q) }

// Unwatch implements rawio.Budget.
func (m SocketMemory) Unwatch(q *rawio.SendQueue) { m.Budget.Unwatch(q) }

// Charge implements rawio.Budget.
func (m SocketMemory) Charge(heapBytes, kernel int64) {
	heap.AddKernel(kernel)
	m.Budget.Charge(memory.Egress, heapBytes+kernel)
}
