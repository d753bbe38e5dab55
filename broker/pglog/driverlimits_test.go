package pglog

import (
	"testing"
	"unicode/utf8"

	"github.com/jackc/pgx/v5/pgconn"
)

// The parameter x stands for the name of a file. pgx returns it without opening anything.
func FuzzParametersMatchTheDriver(f *testing.F) {
	for _, dsn := range []string{
		"x=a", "host = db x = 'a \\'b' user=ann", "user='x=a'x=b", "x=a\\ b", "host=db\vx=a", "x=a\\",
		"postgres://db?x=a+b", "postgresql://ann:p?w@db/shop?x= a%20b &user=bo", "postgres://[?],[::1]:5/s?%78=a;b&",
	} {
		f.Add(dsn)
	}
	options := pgconn.ParseConfigOptions{ConnStringAllowedKeys: []string{"x", "host", "port", "user", "password", "database"}}
	f.Fuzz(func(t *testing.T, dsn string) {
		cfg, err := pgconn.ParseConfigWithOptions(dsn, options)
		if err != nil || !utf8.ValidString(dsn) {
			return
		}
		if got, want := parametersOf(dsn)["x"], cfg.RuntimeParams["x"]; got != want {
			t.Errorf("parameter x of %q: got %q, want %q", dsn, got, want)
		}
	})
}
