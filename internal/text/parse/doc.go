// Package parse converts the values that users type: sizes, durations, integers, enums and paths. Flags and
// configuration files share it, so both accept the same spellings.
//
// An error gives an example of valid input. The caller adds the name of the flag or field and the rejected text.
package parse
