// Package tuning defines the settings that only a simulation changes. Small storage limits trigger snapshots,
// compaction and catch-up after kilobytes instead of megabytes.
package tuning
