// Package readtoken issues and verifies read tokens. A read token allows reading one stream for a limited time, so a
// browser can put it in a URL in place of a token that grants more.
//
// A read token is the original token, the stream's name and an expiry time, encrypted with a key that only brokers
// have. Brokers therefore store nothing. docs/internals/formats/read-token.md describes the encoding.
//
// # Invariants
//
//   - The original token is verified at every use, so a read token never outlives it or its permission.
//   - The original token cannot be recovered from a read token without the brokers' secret.
//   - A read token cannot be exchanged for another.
//
// # Concurrency
//
// The package starts no goroutines. Tokens is safe for concurrent use.
package readtoken
