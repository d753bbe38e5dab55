// Package grouppolicy resolves the retry policy of a consumer group from its own settings, the brokers' default policy and
// the built-in defaults. Brokers apply the result, and the operator compares it with what they report.
package grouppolicy
