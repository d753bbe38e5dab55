package pglog

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/jackc/pgx/v5/pgxpool"

	"felix.dev/felix/internal/text/usertext"
)

// maxDSN is the size above which a DSN file is rejected with ErrDSN.
const maxDSN = 64 << 10

// ReadDSN returns the connection string in a file.
func ReadDSN(path string) (string, error) {
	st, err := os.Stat(path)
	if err != nil {
		return "", fmt.Errorf("pglog: DSN file: %w", err)
	}
	if !st.Mode().IsRegular() { // reading a pipe or device could block forever
		return "", fmt.Errorf("pglog: DSN file %s: %w", path, ErrDSN)
	}
	f, err := os.Open(path)
	if err != nil {
		return "", fmt.Errorf("pglog: DSN file: %w", err)
	}
	defer func() { _ = f.Close() }() // a close error on a read-only file loses nothing
	b, err := io.ReadAll(io.LimitReader(f, maxDSN+1))
	if err != nil {
		return "", fmt.Errorf("pglog: DSN file: %w", err)
	}
	decoded, err := usertext.Decode(b)
	if err != nil {
		return "", fmt.Errorf("pglog: DSN file %s: %w", path, err)
	}
	text := strings.TrimSpace(string(decoded))
	if text == "" || len(b) > maxDSN {
		return "", fmt.Errorf("pglog: DSN file %s: %w", path, ErrDSN)
	}
	return text, nil
}

// parseDSN parses a connection string. Its errors never include the string, which may contain a password.
func parseDSN(dsn string) (*pgxpool.Config, error) {
	if err := checkDriverFiles(dsn); err != nil {
		return nil, err
	}
	cfg, err := pgxpool.ParseConfig(dsn)
	if err != nil {
		// Do not return err, because pgx quotes the connection string in it. The cause of a TLS error is safe to
		// return, because it names at most a file.
		if cause := errors.Unwrap(err); cause != nil && strings.HasSuffix(err.Error(), "failed to configure TLS ("+cause.Error()+")") {
			return nil, fmt.Errorf("%w: %w", errTLSSettings, cause)
		}
		return nil, parseError(err)
	}
	if err := checkDriverCaches(cfg.ConnConfig); err != nil {
		return nil, err
	}
	if cfg.ConnConfig.RuntimeParams["application_name"] == "" {
		cfg.ConnConfig.RuntimeParams["application_name"] = "felix"
	}
	cfg.ConnConfig.ConnectTimeout = cmp.Or(cfg.ConnConfig.ConnectTimeout, connectTimeout)
	limitDriverOptions(cfg.ConnConfig)
	return cfg, applyLibpqOptions(cfg.ConnConfig)
}
