// Package freeport reserves loopback ports for servers whose address must be known before they start, or must survive
// a restart: the brokers of a development cluster, and the servers that tests run.
//
// Invariant: a reserved port is not handed out again while the reserving process lives. It lies below the ephemeral
// range, so the kernel does not assign it, and other processes that use this package skip it. The functions are safe
// for concurrent use.
package freeport
