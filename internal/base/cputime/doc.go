// Package cputime reports the CPU time, the run-queue wait and the CPU quota of this process. It has no state, and is
// safe for concurrent use.
package cputime
