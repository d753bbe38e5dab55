package admin

import (
	"fmt"
	"strings"
)

// maxFileName is the maximum length of a Kubernetes Secret key. File systems also accept names of this length.
const maxFileName = 253

// FlatDSNFile returns the name of a tenant's DSN file in a shared directory: TENANT.NAME.
// Dots in the tenant are doubled and NAME cannot start with a dot, so tenants never collide.
func FlatDSNFile(tenant, name string) (string, error) {
	file := strings.ReplaceAll(tenant, ".", "..") + "." + name
	switch {
	case tenant == "" || name == "":
		return "", fmt.Errorf("DSN file %q of tenant %q: file name and tenant are required", name, tenant)
	case strings.HasPrefix(name, ".") || strings.ContainsAny(name+tenant, "/\x00"):
		return "", fmt.Errorf("DSN file %q: the name must not start with a dot or contain a directory", name)
	case len(file) > maxFileName:
		return "", fmt.Errorf("DSN file %q of tenant %q: the combined file name is %d bytes, above the limit of %d", name, tenant, len(file), maxFileName)
	}
	return file, nil
}
