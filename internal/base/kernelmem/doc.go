// Package kernelmem lowers Go's soft memory limit by the memory that the process uses in the kernel. A cgroup counts
// both, so garbage could otherwise fill the memory that socket buffers need. While it does, other
// packages must read and change that limit through this package.
//
// Like that limit, the package's state belongs to the whole process. All functions are safe for concurrent use.
package kernelmem
