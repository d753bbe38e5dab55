// Package routing converts the routing values of the CRDs to the names that brokers use.
package routing
