// Package testdisk limits the capacity of a real directory, for tests of a full disk.
package testdisk
