package pglog

import (
	"cmp"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/jackc/pgservicefile"
	"github.com/jackc/pgx/v5"
)

const (
	// maxCachedStatements limits pgx's caches, which it allocates at their full size for each connection. A broker uses
	// far fewer statements.
	maxCachedStatements = 4096
	// minHealthCheckPeriod keeps a pool's checks from occupying a CPU.
	minHealthCheckPeriod = 100 * time.Millisecond
	// maxDriverFileBytes limits the files that pgx reads into memory while it parses a connection string.
	maxDriverFileBytes = 64 << 20
)

// limitDriverOptions lowers the options that cost memory or compatibility and give a broker nothing.
func limitDriverOptions(cfg *pgx.ConnConfig) {
	cfg.StatementCacheCapacity = min(cfg.StatementCacheCapacity, maxCachedStatements)
	cfg.DescriptionCacheCapacity = min(cfg.DescriptionCacheCapacity, maxCachedStatements)
	// Protocol 3.2 only adds longer cancel keys. pgx rejects a proxy that declines it by naming just a minor version.
	if cfg.MinProtocolVersion == "3.0" {
		cfg.MaxProtocolVersion = "3.0"
	}
}

// checkDriverCaches rejects a query mode whose cache is disabled, with which every statement would fail.
func checkDriverCaches(cfg *pgx.ConnConfig) error {
	const remedy = "must be positive; to use no cache, set default_query_exec_mode=exec"
	switch mode := cfg.DefaultQueryExecMode; {
	case mode == pgx.QueryExecModeCacheStatement && cfg.StatementCacheCapacity <= 0:
		return optionError{"statement_cache_capacity", remedy}
	case mode == pgx.QueryExecModeCacheDescribe && cfg.DescriptionCacheCapacity <= 0:
		return optionError{"description_cache_capacity", remedy}
	}
	return nil
}

// driverFiles lists the parameters whose file pgx stores in memory, and the environment variables that supply their defaults.
var driverFiles = []struct{ name, variable string }{
	{"sslrootcert", "PGSSLROOTCERT"},
	{"sslcert", "PGSSLCERT"},
	{"sslkey", "PGSSLKEY"},
	{"passfile", "PGPASSFILE"},
}

var (
	keywordPattern = regexp.MustCompile(`(?s)([^\s\v=]+)[\s\v]*=[\s\v]*(?:'((?:\\.|[^\\'])*)'|((?:\\.|[^\\\s\v])*))`)
	escapePattern  = regexp.MustCompile(`(?s)\\(.)`)
	// urlPattern captures a URL's query. Like libpq, it allows a question mark in the password and between brackets.
	urlPattern = regexp.MustCompile(`(?s)^postgres(?:ql)?://(?:[^@/]*@)?(?:(?:\[[^\]]*\])?[^/?,]*,)*(?:\[[^\]]*\])?[^?]*\??(.*)`)
)

// parametersOf returns the named parameters of a connection string. pgx has no way to list them without reading the
// files that they name. The result is incomplete for a malformed string, which pgx then rejects.
func parametersOf(dsn string) map[string]string {
	parameters := map[string]string{}
	asURL := urlPattern.FindStringSubmatch(dsn)
	if asURL == nil {
		for _, match := range keywordPattern.FindAllStringSubmatch(dsn, -1) {
			parameters[match[1]] = escapePattern.ReplaceAllString(match[2]+match[3], "$1")
		}
		return parameters
	}
	decode := func(text string) string {
		decoded, _ := url.PathUnescape(strings.Trim(text, " ")) // libpq does not read + as a space
		return decoded
	}
	for pair := range strings.SplitSeq(asURL[1], "&") {
		name, value, _ := strings.Cut(pair, "=")
		parameters[decode(name)] = decode(value)
	}
	return parameters
}

// serviceParameters returns the parameters of the service that a connection string selects, or nil if there is none.
func serviceParameters(parameters map[string]string) map[string]string {
	name := cmp.Or(parameters["service"], os.Getenv("PGSERVICE"))
	if name == "" {
		return nil
	}
	home, _ := os.UserHomeDir()
	file, err := pgservicefile.ReadServicefile(cmp.Or(parameters["servicefile"], os.Getenv("PGSERVICEFILE"), filepath.Join(home, ".pg_service.conf")))
	if err != nil {
		return nil
	}
	service, err := file.GetService(name)
	if err != nil {
		return nil
	}
	return service.Settings
}

// checkDriverFiles rejects a connection string that would make pgx read an endless or huge file, or wait for a
// pipe without a deadline. It leaves other problems, such as a missing file, to pgx.
func checkDriverFiles(dsn string) error {
	parameters := parametersOf(dsn)
	service := serviceParameters(parameters)
	for _, file := range driverFiles {
		path, ok := parameters[file.name]
		if !ok {
			path = cmp.Or(service[file.name], os.Getenv(file.variable))
		}
		info, err := os.Stat(path) //nolint:gosec // the administrator chooses the file
		if err != nil || path == os.DevNull {
			continue
		}
		if info.Mode()&(fs.ModeDevice|fs.ModeNamedPipe) != 0 || info.Size() > maxDriverFileBytes {
			return optionError{file.name, "names a device, a pipe or a file above 64 MiB"}
		}
	}
	return nil
}
