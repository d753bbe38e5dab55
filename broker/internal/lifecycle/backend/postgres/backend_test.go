package postgres

import (
	"testing"

	"felix.dev/felix/broker/catalog"
)

// A stream can name only its own tenant's files.
func TestDSNPath(t *testing.T) {
	for _, c := range []struct{ dir, name, want string }{
		{"", "/any/where", "/any/where"},
		{"", "here", ""},
		{"/dsn", "shop", "/dsn/t1/shop"},
		{"/dsn", "a/shop", "/dsn/t1/a/shop"},
		{"/dsn", "/dsn/t1/shop", "/dsn/t1/shop"},
		{"/dsn", "/dsn/t2/shop", ""},
		{"/dsn", "/dsn/t1", ""},
		{"/dsn", "../t2/shop", ""},
		{"/dsn", "/dsn/t1/../t2/shop", ""},
		{"/dsn", "/etc/passwd", ""},
		{"/dsn", ".", ""},
	} {
		o := &Backend{Dir: c.dir}
		got, err := o.dsnPath(&catalog.StreamSpec{Name: catalog.Name{Tenant: "t1"}, Database: catalog.Database{DSNFile: c.name}})
		if got != c.want || (err == nil) != (c.want != "") {
			t.Errorf("%q in %q: %q %v, want %q", c.name, c.dir, got, err, c.want)
		}
	}
}

func TestDSNPathInFlatDirectory(t *testing.T) {
	for _, c := range []struct{ tenant, name, want string }{
		{"shop", "db_uri", "/dsn/shop.db_uri"},
		{"shop.eu", "db_uri", "/dsn/shop..eu.db_uri"},
		{"shop", ".eu.db_uri", ""},
		{"shop", "/dsn/shop.db_uri", ""},
		{"shop", "../other", ""},
	} {
		o := &Backend{Dir: "/dsn", Flat: true}
		got, err := o.dsnPath(&catalog.StreamSpec{Name: catalog.Name{Tenant: c.tenant}, Database: catalog.Database{DSNFile: c.name}})
		if (err == nil) != (c.want != "") || err == nil && got != c.want {
			t.Errorf("%q of %q: %q %v, want %q", c.name, c.tenant, got, err, c.want)
		}
	}
}
