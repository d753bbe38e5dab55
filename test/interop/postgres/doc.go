// Package postgres tests PostgreSQL streams against a real server, which the tests start
// and share. They cover ordering, outages, restores, permissions, retention and schema versions.
//
// Run them with `make test-postgres`. Plain go test skips them with -short, or if PostgreSQL is not installed.
package postgres
