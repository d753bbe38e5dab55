// Package relay is the backend and the metadata store of a relay. A relay has no catalog:
// its desired streams are the upstream streams that clients currently use.
package relay
