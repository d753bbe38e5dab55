// Package loglimit limits how often each log message is written, so that a thousand slow
// subscribers or retrying clients do not hide everything else.
//
// The last line of a window announces that further lines are dropped, and the first line
// after it reports how many were. Debug lines are not limited.
package loglimit
