// Package flagparse makes command-line flags accept the syntax of package parse, such as 7d, 64KiB or ~/data.
package flagparse
