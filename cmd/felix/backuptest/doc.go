// Package backuptest gives this module's tests outside cmd/felix access to backups and restores. It is not a supported
// API. Its functions are safe for concurrent use.
package backuptest
