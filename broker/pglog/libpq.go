package pglog

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
)

// libpqOptions lists options of libpq that pgx lacks and would send to the server, which rejects them. An option is
// ignored if it has no remedy, or if its value is empty or harmless.
var libpqOptions = []struct {
	name     string
	harmless []string
	remedy   string
}{
	{name: "fallback_application_name"},
	{name: "gssdelegation"},
	{name: "gsslib"},
	{name: "sslcompression"}, // PostgreSQL 14 and later never compress
	{"gssencmode", []string{"disable", "prefer"}, "remove it, and encrypt with sslmode=verify-full"},
	{"hostaddr", nil, "remove it, and put the address or a name that resolves to it in host"},
	{"load_balance_hosts", []string{"disable"}, "remove it, and list the hosts in the preferred order"},
	{"requirepeer", nil, "remove it, and restrict access to the socket's directory"},
	{"requiressl", []string{"0"}, "replace it with sslmode=require"},
	{"ssl_max_protocol_version", []string{"TLSv1.3"}, "remove it, and set it on the server"},
	{"ssl_min_protocol_version", []string{"TLSv1", "TLSv1.1", "TLSv1.2"}, "remove it, and set it on the server"},
	{"sslcrl", nil, "remove it to connect without checking for revoked certificates"},
	{"sslcrldir", nil, "remove it to connect without checking for revoked certificates"},
	{"sslkeylogfile", nil, "remove it"},
}

// applyLibpqOptions removes libpq's client options from the server parameters, and applies those for TCP keepalives. Its
// errors include no value from the connection string.
func applyLibpqOptions(cfg *pgx.ConnConfig) error {
	take := func(name string) string {
		defer delete(cfg.RuntimeParams, name)
		return cfg.RuntimeParams[name]
	}
	for _, o := range libpqOptions {
		if value := take(o.name); value != "" && o.remedy != "" && !slices.Contains(o.harmless, value) {
			return fmt.Errorf("pglog: the connection string's setting of %s is not supported: %s", o.name, o.remedy)
		}
	}
	if cfg.RuntimeParams["client_encoding"] == "auto" { // libpq resolves it from the locale, and the server rejects it
		take("client_encoding")
	}
	var err error
	// The limits are those of Linux. They are only advice: a larger 32-bit value does not prevent a connection.
	number := func(name, fallback string, limit int) int {
		n, invalid := strconv.ParseInt(cmp.Or(take(name), fallback), 10, 32)
		if errors.Is(invalid, strconv.ErrRange) {
			err = fmt.Errorf("pglog: the connection string's %s is out of range: set it from 0 to %d, or remove it", name, limit)
		} else if invalid != nil {
			err = fmt.Errorf("pglog: the connection string's %s must be an integer", name)
		}
		return int(n)
	}
	dialer := net.Dialer{Timeout: cfg.ConnectTimeout, KeepAlive: -1, KeepAliveConfig: net.KeepAliveConfig{
		Enable:   number("keepalives", "1", 1) != 0,
		Idle:     time.Duration(number("keepalives_idle", "0", math.MaxInt16)) * time.Second,
		Interval: time.Duration(number("keepalives_interval", "0", math.MaxInt16)) * time.Second,
		Count:    number("keepalives_count", "0", math.MaxInt8),
	}}
	cfg.DialFunc = dialer.DialContext
	return err
}
