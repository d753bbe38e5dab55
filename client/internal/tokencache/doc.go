// Package tokencache caches a client's token, so that opening a stream does not call the token source or read the token
// file. It also decides when to renew the token.
package tokencache
