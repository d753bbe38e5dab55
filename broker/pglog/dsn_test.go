//go:build unix

package pglog

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// ReadDSN reads only regular files of limited size, because other files may never end.
func TestReadDSN(t *testing.T) {
	dir := t.TempDir()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	fifo := filepath.Join(dir, "fifo")
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	link := filepath.Join(dir, "link")
	if err := os.Symlink(file("good", " host=h\n"), link); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"/dev/zero", fifo, dir, file("empty", " \n"), file("large", strings.Repeat("x", maxDSN+1))} {
		if text, err := ReadDSN(path); !errors.Is(err, ErrDSN) {
			t.Errorf("%s: %q %v", path, text, err)
		}
	}
	if _, err := parseDSN("host=db sslrootcert='" + fifo + "'"); !errors.Is(err, ErrDSN) {
		t.Errorf("parse a connection string that names a pipe: got %v, want %v", err, ErrDSN)
	}
	for _, path := range []string{file("largest", strings.Repeat("x", maxDSN)), link} {
		if text, err := ReadDSN(path); err != nil || text == "" {
			t.Errorf("%s: %v", path, err)
		}
	}
	if text, err := ReadDSN(file("windows", "\ufeffhost=h\r\n\r\n")); text != "host=h" {
		t.Errorf("with a byte order mark: %q %v", text, err)
	}
	if _, err := ReadDSN(filepath.Join(dir, "nothing")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("got %v", err)
	}
}

// Each kind of work has a share of the connections, and some remain unassigned for any pool size.
func TestConnectionShares(t *testing.T) {
	for n := 1; n < 100; n++ {
		c := Config{MaxConns: n}
		c.setDefaults()
		if history, writes, upkeep := c.shares(); history+writes+upkeep >= c.MaxConns || min(history, writes, upkeep) < 1 {
			t.Errorf("%d: %d %d %d", n, history, writes, upkeep)
		}
	}
}

func TestLibpqOptions(t *testing.T) {
	for options, want := range map[string]string{
		"keepalives=0 keepalives_idle=1 keepalives_interval=2 keepalives_count=3": "",
		"gssencmode=prefer sslcompression=1 client_encoding=auto":                 "",
		"gssencmode=require":     "sslmode=verify-full",
		"hostaddr=secret":        "in host",
		"sslcrl=secret":          "revoked",
		"keepalives_idle=secret": "keepalives_idle must be an integer",

		"keepalives_idle=99999999999": "keepalives_idle is out of range: set it from 0 to 32767",
		"keepalives_idle=2147483647":  "",

		"connect_timeout=secret":         "connect_timeout must be a number of seconds",
		"port=secret":                    "port has an invalid value",
		"pool_max_conns=0":               "pool_max_conns has an invalid value",
		"pool_min_conns=secret":          "pool_min_conns has an invalid value",
		"target_session_attrs=my_secret": "target_session_attrs has an invalid value",
		"my_secret":                      ErrDSN.Error(),
		"statement_cache_capacity=0":     "statement_cache_capacity must be positive",

		"statement_cache_capacity=0 default_query_exec_mode=exec":             "",
		"description_cache_capacity=0 default_query_exec_mode=cache_describe": "description_cache_capacity must be positive",
	} {
		cfg, err := parseDSN("host=db " + options)
		if want == "" && (err != nil || len(cfg.ConnConfig.RuntimeParams) != 1) {
			t.Errorf("parse %s: got %v, want no error and only application_name for the server", options, err)
		}
		if want != "" && (err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret")) {
			t.Errorf("parse %s: got %v, want an error with %q and without the value", options, err, want)
		}
	}
}
