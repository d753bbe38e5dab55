// Package simdisk is a broker's volume in simulated time: a faultfs file system with a capacity and a sync latency.
package simdisk
