// Package featuretable tests every feature that reads or stores data against every change to a stream or cluster.
// It contains only tests, and is below cmd/felix so that they can run the command line.
//
// Each column starts a simulated cluster with a relay, and writes a Durable and a Quorum data set. A model records what
// each shard must contain. The column applies its change to both the cluster and the model, and each cell compares what
// its feature reports with the model.
//
// To add a row, append it to features in table_test.go. To add a column, append it to changes, and give every row a cell
// for it. A missing cell fails the test.
package featuretable
