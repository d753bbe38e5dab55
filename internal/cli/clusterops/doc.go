// Package clusterops contains the cluster operations that felix and kubectl felix share: pins, shard moves, rebalances,
// drains, leadership transfers, finalizing and revocations. For each, it has the request, the condition that ends the
// wait, and the common text. The programs choose the broker that receives a [Request], and retry it.
package clusterops
