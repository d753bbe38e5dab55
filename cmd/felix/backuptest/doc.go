// Package backuptest forwards to the backups, restores and mirrors in internal/copy, so that code written for earlier
// releases still compiles. It is not a supported API. Its functions are safe for concurrent use.
package backuptest
