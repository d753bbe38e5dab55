package broker

import (
	"cmp"
	"errors"
	"fmt"
	"net"
)

// Admin is the HTTP side.
type Admin struct {
	// Listen is its TCP address (":5001"; in development mode "127.0.0.1:5001").
	Listen string `json:"listen,omitempty"`
	// TLS serves HTTPS with the broker's certificate (false).
	TLS bool `json:"tls,omitempty"`
	// ClientCAFile has the certificates that sign those of clients that may do everything:
	// who shows one with the URI admin.OperatorURI needs no token. Goes with TLS (none).
	ClientCAFile string `json:"client_ca_file,omitempty"`
	// Disabled leaves it out (false).
	Disabled bool `json:"disabled,omitempty"`
}

// Health is another port, for probes and scrapes alone: plain HTTP, open to everybody,
// and there from the moment at which the broker starts.
type Health struct {
	// Listen is its TCP address (none).
	Listen string `json:"listen,omitempty"`
}

// validate refuses what would silently do nothing.
func (a *Admin) validate() error {
	if a.ClientCAFile != "" && (!a.TLS || a.Disabled) {
		return errors.New("broker: admin.client_ca_file requires admin.tls")
	}
	return nil
}

// validateAddresses reports those that are none, of a configuration with its defaults.
func (c *Config) validateAddresses() error {
	var errs []error
	for _, of := range []struct{ name, addr string }{
		{"listen", c.Listen}, {"admin: listen", c.Admin.Listen}, {"health: listen", cmp.Or(c.Health.Listen, ":0")},
	} {
		if _, _, err := net.SplitHostPort(of.addr); err != nil {
			errs = append(errs, fmt.Errorf("broker: %s: %w", of.name, err))
		}
	}
	return errors.Join(errs...)
}
