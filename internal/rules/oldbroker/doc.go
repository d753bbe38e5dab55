// Package oldbroker recognizes the admin API errors for which released brokers send no reason.
//
// The messages of a release cannot change, so their text is reliable. This release sends a reason for each of these
// conditions, or never reports it. Give a new condition a reason instead of a function here.
package oldbroker
