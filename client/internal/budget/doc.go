// Package budget limits the bytes and records that a publisher has queued or in flight. Capacity is granted in FIFO
// order, so that small records cannot starve a large one.
package budget
