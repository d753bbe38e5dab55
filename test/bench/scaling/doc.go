// Package scaling checks that the cost of an operation follows its work, and not the amount of data beside it. Run it
// with `make suite NAME=scaling`, on an idle Linux host.
//
// Each row of the table in rows_test.go is an operation in a setting, such as a cluster with N streams. The suite starts
// broker processes for the setting, and measures their CPU time per operation at size N and then at 10 N. A row fails if
// the ratio exceeds its target.
//
// To add an operation, write a function that prepares it and returns one repetition, and add a row.
package scaling
