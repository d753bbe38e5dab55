// Package loglimit limits how often each log message is written, so that a thousand slow
// subscribers or retrying clients do not hide everything else.
//
// Each message has its own one-minute window. The last line logged in a window announces that further lines are
// dropped. The first line of the next window reports the number dropped. Debug lines and audit lines are not limited.
package loglimit
