// Package buildinfo determines the version that the command-line programs report.
package buildinfo
