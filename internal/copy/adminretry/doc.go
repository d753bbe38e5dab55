// Package adminretry repeats the idempotent admin API requests of backups and mirrors.
//
// It starts no goroutines, and its functions are safe for concurrent use.
package adminretry
