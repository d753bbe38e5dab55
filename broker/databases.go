package broker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/pglog"
)

// Postgres is about streams that are kept in PostgreSQL.
type Postgres struct {
	// Dir has a folder for each tenant, with the DSN files that streams of the tenant may name,
	// and no others. Empty: a stream names any file by its absolute path, so that whoever may
	// make streams can use every database that this broker has a file for.
	Dir string `json:"dir,omitempty"`
	// Flat has Dir hold the files of all tenants beside each other, as a Kubernetes Secret
	// does: TENANT.NAME, with the tenant's dots doubled (false).
	Flat bool `json:"flat,omitempty"`
	// Connections bounds those to one database, beside one that listens (8);
	// at least 4.
	Connections int `json:"connections,omitempty"`
	// StatementTimeout bounds what the broker asks of a database (10s).
	StatementTimeout Duration `json:"statement_timeout,omitzero"`
	// NoListen has streams read at the poll interval only (false).
	NoListen bool `json:"no_listen,omitempty"`
}

func (p *Postgres) validate() error {
	var errs []error
	if p.Connections != 0 && (p.Connections < pglog.MinConns || p.Connections > 1000) {
		errs = append(errs, fmt.Errorf("broker: postgres: %d connections: must be between %d and 1000", p.Connections, pglog.MinConns))
	}
	if p.StatementTimeout < 0 {
		errs = append(errs, errors.New("broker: postgres: statement_timeout is negative"))
	}
	if p.Dir != "" && !filepath.IsAbs(p.Dir) {
		errs = append(errs, fmt.Errorf("broker: postgres: dir %q: must be an absolute path", p.Dir))
	}
	if p.Flat && p.Dir == "" {
		errs = append(errs, errors.New("broker: postgres.flat requires postgres.dir"))
	}
	return errors.Join(errs...)
}

// openDatabases makes what streams in PostgreSQL share. It connects to nobody.
func (b *Broker) openDatabases(context.Context) error {
	c := &b.cfg.Postgres
	b.databases = pglog.New(pglog.Config{
		PollInterval: time.Duration(b.cfg.Streams.PollInterval), StatementTimeout: time.Duration(c.StatementTimeout),
		MaxConns: c.Connections, NoListen: c.NoListen, Metrics: &b.metrics.Postgres, Log: b.log,
	})
	return nil
}

// dsnPath is the file that a stream names.
func (o *opener) dsnPath(spec *catalog.StreamSpec) (string, error) {
	name, dir := spec.Database.DSNFile, filepath.Join(o.dsnDir, spec.Name.Tenant)
	switch {
	case o.dsnFlat:
		file, err := admin.FlatDSNFile(spec.Name.Tenant, name)
		if err != nil {
			return "", err
		}
		return filepath.Join(o.dsnDir, file), nil
	case o.dsnDir == "" && filepath.IsAbs(name):
		return filepath.Clean(name), nil
	case o.dsnDir == "":
		return "", fmt.Errorf("DSN file %q: must be an absolute path", name)
	case filepath.IsAbs(name): // as it is named to people
		rel, err := filepath.Rel(dir, name)
		if err == nil && rel != "." && filepath.IsLocal(rel) {
			return filepath.Clean(name), nil
		}
	case name != "." && filepath.IsLocal(name):
		return filepath.Join(dir, name), nil
	}
	return "", fmt.Errorf("DSN file %q: this tenant's streams can only use files in %s", name, dir)
}

// databasesCheck says what is known of databases. It is never a reason not to be ready: the
// streams that are not in them would go with it.
func (b *Broker) databasesCheck() (c admin.Check, used bool) {
	notes := b.databases.Notes()
	if len(notes) == 0 {
		return admin.Check{}, false
	}
	texts := make([]string, 0, len(notes))
	for _, file := range slices.Sorted(maps.Keys(notes)) {
		texts = append(texts, file+": "+notes[file])
	}
	return admin.Check{Name: "postgres", Ready: true, Message: strings.Join(texts, "; ")}, true
}
