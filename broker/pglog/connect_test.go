//go:build unix

//go:debug x509usefallbackroots=1

package pglog

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"

	"felix.dev/felix/internal/testkit"
)

// startLoginServer starts a server that accepts every login and then closes the connection. It returns the connection
// string without a host. Like some proxies, the server names only the minor version when it declines a newer protocol.
func startLoginServer(t *testing.T, cert tls.Certificate) string {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	var tasks sync.WaitGroup
	t.Cleanup(func() {
		_ = l.Close()
		tasks.Wait()
	})
	tasks.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			tasks.Go(func() { acceptLogin(conn, cert) })
		}
	})
	_, port, err := net.SplitHostPort(l.Addr().String())
	testkit.Must(t, err)
	return "user=felix port=" + port + " "
}

func acceptLogin(conn net.Conn, cert tls.Certificate) {
	defer conn.Close()
	backend := pgproto3.NewBackend(conn, conn)
	switch m, _ := backend.ReceiveStartupMessage(); m := m.(type) {
	case *pgproto3.SSLRequest:
		_, _ = conn.Write([]byte("S"))
		acceptLogin(tls.Server(conn, &tls.Config{Certificates: []tls.Certificate{cert}}), cert)
	case *pgproto3.StartupMessage:
		if m.ProtocolVersion != pgproto3.ProtocolVersion30 {
			backend.Send(&pgproto3.NegotiateProtocolVersion{})
		}
		backend.Send(&pgproto3.AuthenticationOk{})
		backend.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
		_ = backend.Flush()
	}
}

func logIn(t *testing.T, src dsnSource) error {
	cfg, err := src.config()
	if err != nil {
		return err
	}
	conn, err := pgx.ConnectConfig(t.Context(), cfg.ConnConfig.Copy())
	if err == nil {
		_ = conn.Close(t.Context())
	}
	return err
}

// systemCA is the only system root of this process, which can set its roots only once.
var systemCA *testkit.CA

func TestVerifiesServerCertificate(t *testing.T) {
	if systemCA == nil {
		systemCA = testkit.NewCA(t, "public")
		x509.SetFallbackRoots(systemCA.Pool())
	}
	t.Setenv("HOME", t.TempDir())
	root := filepath.Join(t.TempDir(), "root.crt")
	testkit.WriteCAs(t, root, systemCA)
	otherHost := "host=127.0.0.1 " + startLoginServer(t, systemCA.Server("other.example"))
	sameHost := "host=localhost " + startLoginServer(t, systemCA.Server("localhost"))
	privateCA := "host=localhost " + startLoginServer(t, testkit.NewCA(t, "private").Server("localhost"))
	const remedy, wrongHost, unknown = "set sslrootcert", "not valid for the host", "unknown authority"
	for name, tt := range map[string]struct{ dsn, ca, env, want string }{
		"verify-ca":                   {dsn: otherHost + "sslmode=verify-ca", want: remedy},
		"verify-ca without SNI":       {dsn: otherHost + "sslmode=verify-ca sslsni=0", want: remedy},
		"verify-ca on a second host":  {dsn: otherHost + "sslmode=verify-ca host=127.0.0.1,localhost", want: remedy},
		"verify-ca from PGSSLMODE":    {dsn: otherHost, env: "PGSSLMODE=verify-ca", want: remedy},
		"empty sslrootcert":           {dsn: otherHost + "sslmode=verify-ca sslrootcert=''", want: remedy},
		"verify-ca for the host":      {dsn: sameHost + "sslmode=verify-ca"},
		"verify-ca with a private CA": {dsn: privateCA + "sslmode=verify-ca", want: unknown},
		"sslrootcert":                 {dsn: otherHost + "sslmode=verify-ca sslrootcert=" + root},
		"PGSSLROOTCERT":               {dsn: otherHost + "sslmode=verify-ca", env: "PGSSLROOTCERT=" + root},
		"CA bundle":                   {dsn: otherHost + "sslmode=verify-ca", ca: string(systemCA.PEM())},
		"verify-full":                 {dsn: otherHost + "sslmode=verify-full", want: wrongHost},
		"verify-full and sslrootcert": {dsn: otherHost + "sslmode=verify-full sslrootcert=" + root, want: wrongHost},
		"verify-full for the host":    {dsn: sameHost + "sslmode=verify-full"},
		"system and verify-ca":        {dsn: otherHost + "sslmode=verify-ca sslrootcert=system", want: wrongHost},
		"system and require":          {dsn: otherHost + "sslmode=require sslrootcert=system", want: wrongHost},
		"system and prefer":           {dsn: otherHost + "sslmode=prefer", env: "PGSSLROOTCERT=system", want: wrongHost},
		"require":                     {dsn: privateCA + "sslmode=require"},
		"require and a CA bundle":     {dsn: privateCA + "sslmode=require", ca: string(systemCA.PEM())},
		"require and sslrootcert":     {dsn: privateCA + "sslmode=require sslrootcert=" + root, want: unknown},
		"prefer":                      {dsn: privateCA + "sslmode=prefer"},
		"allow":                       {dsn: privateCA + "sslmode=allow"},
	} {
		t.Run(name, func(t *testing.T) {
			if variable, value, ok := strings.Cut(tt.env, "="); ok {
				t.Setenv(variable, value)
			}
			err := logIn(t, dsnSource{dsn: tt.dsn, ca: tt.ca})
			if (err == nil) != (tt.want == "") {
				t.Fatalf("log in with %s: got %v, want the error %q", tt.dsn, err, tt.want)
			}
			if err == nil {
				return
			}
			if got := redact(err).Error(); !strings.Contains(got, tt.want) || strings.Contains(got, "other.example") {
				t.Errorf("status for %s: got %q, want %q and no host name", tt.dsn, got, tt.want)
			}
			if tt.want == remedy && !strings.Contains(err.Error(), remedy) {
				t.Errorf("log in with %s: got %v, want %q", tt.dsn, err, remedy)
			}
		})
	}
}

func TestConnectsToProxyThatNamesOnlyMinorVersion(t *testing.T) {
	dsn := "host=127.0.0.1 sslmode=disable " + startLoginServer(t, tls.Certificate{})
	for options, want := range map[string]bool{
		"max_protocol_version=latest": true,
		"max_protocol_version=3.2":    true,
		"min_protocol_version=3.2":    false,
	} {
		if err := logIn(t, dsnSource{dsn: dsn + options}); (err == nil) != want {
			t.Errorf("log in with %s: got %v, want success = %t", options, err, want)
		}
	}
}

// Each parameter that the driver interprets, except the address, is rejected or used with an extreme value.
func TestExtremeParametersDoNotCrash(t *testing.T) {
	dsn := "host=127.0.0.1 sslmode=disable " + startLoginServer(t, tls.Certificate{})
	names := strings.Fields(`pool_max_conns pool_min_conns pool_min_idle_conns pool_max_conn_lifetime pool_max_conn_idle_time
		pool_health_check_period pool_max_conn_lifetime_jitter pool_ping_timeout statement_cache_capacity
		description_cache_capacity default_query_exec_mode connect_timeout min_protocol_version max_protocol_version
		keepalives keepalives_idle keepalives_interval keepalives_count user password dbname passfile service servicefile
		sslmode sslcertmode sslnegotiation sslpassword sslsni channel_binding require_auth target_session_attrs options`)
	values := []string{"''", "0", "-1", "1", "2147483647", "9223372036854775807", "0s", "-1s", "1ns", "2562047h", "\xff", "/dev/null", "/"}
	cfg := Config{}
	cfg.setDefaults()
	for _, name := range names {
		for _, value := range values {
			p, err := cfg.newPool(dsnSource{dsn: dsn + name + "=" + value}, slog.New(slog.DiscardHandler), func() {})
			if err != nil {
				continue
			}
			ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
			if _, err := p.check(ctx); err == nil {
				t.Errorf("check a server without a database, with %s=%s: got no error, want one", name, value)
			}
			cancel()
			p.Close()
		}
	}
}

func TestNamesInvalidHealthCheckPeriod(t *testing.T) {
	cfg := Config{}
	cfg.setDefaults()
	const want = "pool_health_check_period must be positive"
	_, err := cfg.newPool(dsnSource{dsn: "host=127.0.0.1 pool_health_check_period=0"}, slog.New(slog.DiscardHandler), func() {})
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("create a pool: got %v, want %q", err, want)
	}
}

func TestRejectsFilesThatWouldExhaustMemory(t *testing.T) {
	large := filepath.Join(t.TempDir(), "large file")
	testkit.Must(t, os.WriteFile(large, nil, 0o600))
	testkit.Must(t, os.Truncate(large, maxDriverFileBytes+1))
	services := filepath.Join(t.TempDir(), "services")
	testkit.Must(t, os.WriteFile(services, []byte("[shop]\nsslrootcert="+large+"\n"), 0o600))
	for _, tt := range []struct{ dsn, env, want string }{
		{dsn: "service=shop servicefile='" + services + "'", want: "sslrootcert"},
		{dsn: "service=shop sslrootcert=system servicefile='" + services + "'"},
		{dsn: "postgres://ann:p?w@db/shop?sslrootcert= " + strings.ReplaceAll(large, " ", "%20"), want: "sslrootcert"},
		{dsn: "host=db sslrootcert = '" + large + "'", want: "sslrootcert"},
		{dsn: "postgres://db/shop?sslcert=a&sslkey=" + strings.ReplaceAll(large, " ", "%20"), want: "sslkey"},
		{dsn: "host=db passfile=/dev/zero", want: "passfile"},
		{dsn: "host=db", env: large, want: "sslrootcert"},
		{dsn: "host=db sslrootcert=system", env: large},
		{dsn: "host=db passfile=/dev/null"},
	} {
		t.Setenv("PGSSLROOTCERT", tt.env)
		_, err := parseDSN(tt.dsn)
		if tt.want == "" && err != nil {
			t.Errorf("parse %s: got %v, want no error", tt.dsn, err)
		}
		if want := tt.want + " names a device, a pipe or a file above"; tt.want != "" && !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("parse %s: got %v, want %q", tt.dsn, err, want)
		}
	}
}
