package settings

import (
	"os"
	"path/filepath"

	"github.com/spf13/pflag"

	"felix.dev/felix/internal/transport/network"
)

// Names of the environment variables.
const (
	EnvAddr      = "FELIX_ADDR"
	EnvAdmin     = "FELIX_ADMIN"
	EnvTenant    = "FELIX_TENANT"
	EnvToken     = "FELIX_TOKEN"
	EnvTokenFile = "FELIX_TOKEN_FILE"
	EnvCAFile    = "FELIX_CA_FILE"
	EnvTransport = "FELIX_TRANSPORT"
	EnvZone      = "FELIX_ZONE"
	EnvDevice    = "FELIX_DEVICE"
	EnvCertFile  = "FELIX_CERT_FILE"
	EnvKeyFile   = "FELIX_KEY_FILE"
	EnvContext   = "FELIX_CONTEXT"
)

// DevContext is the path of a development broker's context file, relative to the broker's working directory.
var DevContext = filepath.Join("data", "dev", "context.yaml")

// Flags contains the connection flags of every command that contacts a broker.
type Flags struct {
	Addr       []string
	Admin      string
	Tenant     string
	Token      string
	TokenFile  string
	CAFile     string
	CertFile   string
	KeyFile    string
	ServerName string
	Transport  string
	Zone       string
	Device     string // "true", "false", or "" if the flag is not given
	Context    string
}

// Annotation is the pflag annotation key of the connection flags. Help lists those apart from a command's own flags.
const Annotation = "felix_connection"

// Register adds the connection flags to a flag set and marks them with Annotation.
func (f *Flags) Register(set *pflag.FlagSet) {
	set.StringSliceVar(&f.Addr, "addr", nil, "broker addresses (HOST:PORT), comma-separated and tried in order (env "+EnvAddr+")")
	set.StringVar(&f.Admin, "admin", "", "admin API addresses (HOST:PORT or URL), comma-separated and tried in order (env "+EnvAdmin+")")
	set.StringVar(&f.Tenant, "tenant", "", "tenant to authenticate as (env "+EnvTenant+")")
	set.StringVar(&f.Token, "token", "", "authentication token, or @FILE to read it from a file that is reloaded on change (env "+EnvToken+")")
	set.StringVar(&f.TokenFile, "token-file", "", "file with the token, equivalent to --token @FILE (env "+EnvTokenFile+")")
	set.StringVar(&f.CAFile, "ca-file", "", "PEM file with trusted CA certificates, reloaded on change (env "+EnvCAFile+")")
	set.StringVar(&f.CertFile, "cert-file", "", "PEM client certificate, for brokers that require one (env "+EnvCertFile+")")
	set.StringVar(&f.KeyFile, "key-file", "", "PEM private key of --cert-file (env "+EnvKeyFile+")")
	set.StringVar(&f.ServerName, "server-name", "", "override the name used to verify the broker's certificate")
	set.StringVar(&f.Transport, "transport", "", "transport for records: quic, tcp, auto (QUIC, then TCP) or prefer-tcp (TCP, then QUIC) (env "+EnvTransport+"; default quic, or auto with --device)")
	set.StringVar(&f.Zone, "zone", "", "availability zone of this client; subscriptions prefer a replica there (env "+EnvZone+")")
	set.VarPF((*optionalBool)(&f.Device), "device", "", "use defaults for a mobile or unreliable network, and never stop resuming (env "+EnvDevice+")").NoOptDefVal = "true"
	set.StringVar(&f.Context, "context", "", "context file with default connection settings (env "+EnvContext+"; default "+DevContext+", then felix/context.yaml in your user configuration directory)")
	for _, name := range []string{"addr", "admin", "tenant", "token", "token-file", "ca-file", "cert-file", "key-file", "server-name", "transport", "zone", "device", "context"} {
		_ = set.SetAnnotation(name, Annotation, []string{"true"}) // fails only for a flag that does not exist
	}
}

// Sources specifies the environment and directories in which Resolve looks for settings.
type Sources struct {
	// Getenv returns an environment variable. It is required.
	Getenv func(string) string
	// Dir is the base directory of DevContext. It defaults to the working directory.
	Dir string
	// UserConfig is the user's configuration directory, or "" if there is none.
	UserConfig string
	// Network replaces the operating system's sockets in simulations. Leave it nil.
	Network network.Host
}

// SystemSources returns the environment and configuration directory of this process.
func SystemSources() Sources {
	user, err := os.UserConfigDir()
	if err != nil {
		user = "" // without a home directory there is no user context file
	}
	return Sources{Getenv: os.Getenv, UserConfig: user}
}

func (s Sources) defaultContextFiles() []string {
	found := []string{filepath.Join(s.Dir, DevContext)}
	if s.UserConfig != "" {
		found = append(found, filepath.Join(s.UserConfig, "felix", "context.yaml"))
	}
	return found
}
