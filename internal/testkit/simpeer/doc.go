// Package simpeer connects peer transports over a simulated network, for tests of the packages below the broker.
// Tests of whole brokers use package simcluster.
package simpeer
