// Package clusterid derives and orders the ids of recovered clusters.
//
// A forced recovery changes the cluster id to ORIGIN-rN-RANDOM, where ORIGIN is the id from the
// bootstrap and N counts recoveries. The peer transport refuses connections between different
// ids and names its own in the refusal, which tells an old member that it is obsolete.
package clusterid
