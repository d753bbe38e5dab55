// Package revert tests that applying an earlier manifest undoes a change, for every field of a FelixStream and a
// FelixCache. It runs their controllers against a real API server and three brokers, as part of the controllers suite.
package revert
