// Package cgroup runs the processes of tests and benchmarks under a memory or CPU limit, with Linux cgroups v1 or v2.
package cgroup
