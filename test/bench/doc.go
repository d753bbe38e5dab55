// Command bench produces the measurements for docs/benchmarks.md. It alternates between
// `felix bench` and the reference programs, and prints a Markdown table of medians.
//
//	test/bench/table.sh    # builds the programs first
//	go run ./test/bench -felix bin/felix -peers PATH -only quorum
//
// `make bench-compare` runs the groups named "compare: ..." against ./peers. To add rows, add a
// file that calls addCases. The reference program quiclimit, which measures quic-go without a
// broker, is not in this repository. Comparisons whose reference program is missing are skipped.
//
// # Method
//
// A group is a set of commands that run back to back for comparison. Each round runs every
// group once. The order reverses between rounds, so drift on the host affects both sides.
// A cell is one row of the table and compares the two sides' medians. With -raw, the output
// of every run is saved as a JSON line.
//
// The failover, idle connections, idle cluster and streams groups take many samples and run only in the first round.
//
// A run that cannot account for every record fails its cell, regardless of its rate.
package main
