// Package console embeds the web console and serves its static files.
//
// The files in ui are served as written, without a build step. They contain no broker
// state and need no authentication. The scripts call the admin API and the HTTP data API
// with the user's bearer token. `make verify` type-checks and lints them, and
// `make test-browser` tests them.
package console
