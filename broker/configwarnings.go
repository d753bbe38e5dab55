package broker

import (
	"bytes"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"

	"felix.dev/felix/internal/rules/oidcrule"
	"felix.dev/felix/internal/transport/network"
)

// tokenWarnings describes the token files with which the relay cannot authenticate yet. They are no error, because the
// relay reads them again for each connection.
func (u *Upstream) tokenWarnings() (warnings []string) {
	for _, path := range append(slices.Sorted(maps.Values(u.Tokens)), u.TokenFile) {
		if path == "" {
			continue
		}
		token, err := os.ReadFile(path)
		if err == nil && len(bytes.TrimSpace(token)) == 0 {
			err = fmt.Errorf("%s is empty", path)
		}
		if err != nil {
			warnings = append(warnings, fmt.Sprintf("the relay cannot connect to its upstream until its token file has a token: %v", err))
		}
	}
	return warnings
}

// securityWarnings describes the valid settings that expose tokens or records. The defaults must have been applied.
func (c *Config) securityWarnings() (warnings []string) {
	if host, _, _ := net.SplitHostPort(c.Admin.Listen); !c.Admin.Disabled && !c.Admin.TLS && !network.IsLoopback(host) {
		warnings = append(warnings, fmt.Sprintf("the admin API accepts tokens over plain HTTP on %s; set admin.tls (--admin-tls), or listen on loopback", c.Admin.Listen))
	}
	for i := range c.Auth.OIDC {
		for j, r := range c.Auth.OIDC[i].Rules {
			for _, text := range oidcrule.Warnings(r.Group, r.Claims, r.EveryToken, r.Permissions) {
				warnings = append(warnings, fmt.Sprintf("auth.oidc[%d].rules[%d]: %s", i, j, text))
			}
		}
	}
	return warnings
}
