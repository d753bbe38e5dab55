// Package flagparse makes command-line flags accept the spellings of package parse.
package flagparse
