// Package backuptest backs up selected streams to a directory and restores them, for tests. Its functions are safe for
// concurrent use.
package backuptest
