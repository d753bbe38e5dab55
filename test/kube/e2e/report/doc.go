// Package report defines the JSON results that the load client returns to an end-to-end test.
package report
