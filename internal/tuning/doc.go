// Package tuning has the storage limits that only a simulation changes. Small values make snapshots, compaction and
// catch-up happen after kilobytes instead of megabytes.
package tuning
