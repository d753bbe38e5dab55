// Package heap measures the Go heap and adjusts the garbage collector. Its state belongs to the whole process, so only a
// command that runs one broker calls [Monitor] and [DeductKernel]. The other functions are safe for concurrent use.
//
// Monitor measures [Fragmentation] for the memory budget. It also lowers GOGC while the broker allocates little: with the
// default, a broker with many idle connections retains twice the memory that they need. Under load the default applies again.
//
// DeductKernel lowers Go's soft memory limit by the memory that the process uses in the kernel. A cgroup counts both, so
// garbage could otherwise fill the memory that socket buffers need. While it is active, other packages must read and change
// that limit through this package.
package heap
