// Package postgres is the backend of streams stored in PostgreSQL. Such a stream has one
// shard and no owner: every broker serves it once it has connected to the database.
package postgres
