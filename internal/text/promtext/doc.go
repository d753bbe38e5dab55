// Package promtext reads selected series from the Prometheus text format.
package promtext
