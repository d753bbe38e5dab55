// Package nodeinfo collects what a broker reports about itself, to its peers in a cluster
// or through the admin API on a relay: readiness, disk, certificates and load.
//
// A goroutine samples the values that need disk I/O or a scan of all streams, so that a
// hung disk cannot block status reports.
package nodeinfo
