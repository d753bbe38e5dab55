// Package nodeinfo collects a broker's readiness, disk usage, certificates and load. A cluster member reports them to
// its peers, and a relay reports them through the admin API.
//
// A goroutine samples the values that need disk I/O, so that a hung disk cannot block status reports.
package nodeinfo
