// Package settings resolves a command's broker addresses and credentials into client configurations.
//
// Each value comes from a flag, an environment variable or the context file, in that order of precedence.
// [Settings] records the source of each value for `felix context` and for error messages.
//
// The package opens no connections and starts no goroutines. A resolved Settings is immutable and safe for
// concurrent use.
package settings
