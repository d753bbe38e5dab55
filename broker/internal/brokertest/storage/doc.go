// Package storage tests disks, retention, compaction and memory limits through whole brokers.
package storage
