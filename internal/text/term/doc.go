// Package term provides terminal detection, colours, tables and progress bars. Output to a pipe or file is plain
// text, without escape sequences or progress bars.
//
// [Style] is immutable, and [Progress] is safe for concurrent use.
package term
