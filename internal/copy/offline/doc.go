// Package offline reads the data directory of a stopped broker without modifying it.
package offline
