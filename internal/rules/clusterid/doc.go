// Package clusterid derives and orders the ids of recovered clusters.
//
// A forced recovery changes the cluster id to ORIGIN-rN-RANDOM, where ORIGIN is the id from the bootstrap and N counts
// recoveries. The peer transport rejects connections between different ids and reports its own id in the error, from
// which an old member learns that it is obsolete.
package clusterid
