// Package pgserver runs a temporary PostgreSQL server on loopback for tests and the demo.
//
// It is not for production use. Stop deletes all data, and the password set at creation is
// the only protection from other users of the host. PostgreSQL cannot run as root, so a
// root caller's server runs as an unprivileged user.
package pgserver
