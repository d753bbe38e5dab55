package settings

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"felix.dev/felix/internal/parse"
	"felix.dev/felix/internal/usertext"
	"felix.dev/felix/internal/yamlfile"
)

// ContextFile is a file that says how to reach a broker. Every field may be missing.
type ContextFile struct {
	// Addr is the address of the client port, "host:port"; of a cluster's brokers several, separated by commas.
	Addr string `json:"addr,omitempty"`
	// Admin is the address of the HTTP admin, "host:port" or a URL; several as with Addr.
	Admin string `json:"admin,omitempty"`
	// Tenant and Token say who asks. "@FILE" is a token in a file, with a path like CAFile's.
	Tenant string `json:"tenant,omitempty"`
	Token  string `json:"token,omitempty"`
	// CAFile holds the certificates to trust. A relative path starts at the context file's folder.
	CAFile string `json:"ca_file,omitempty"`
	// CertFile and KeyFile are a client certificate and its key, with paths like CAFile's.
	CertFile string `json:"cert_file,omitempty"`
	KeyFile  string `json:"key_file,omitempty"`
	// Transport is "quic", "tcp" or "auto".
	Transport string `json:"transport,omitempty"`
}

// ReadContextFile reads a context file strictly: a field that is not known is an error, because a mistyped one
// would otherwise be a setting that silently does nothing.
func ReadContextFile(path string) (ContextFile, error) {
	data, err := usertext.ReadFile(path)
	if err != nil {
		return ContextFile{}, fmt.Errorf("context file: %w", err)
	}
	var c ContextFile
	if err := yamlfile.Decode(data, &c, expandPaths); err != nil {
		return ContextFile{}, fmt.Errorf("context file %s: %w", path, err)
	}
	if name, ok := strings.CutPrefix(c.Token, "@"); ok && !filepath.IsAbs(name) {
		c.Token = "@" + filepath.Join(filepath.Dir(path), name)
	}
	for _, file := range []*string{&c.CAFile, &c.CertFile, &c.KeyFile} {
		if *file != "" && !filepath.IsAbs(*file) {
			*file = filepath.Join(filepath.Dir(path), *file)
		}
	}
	return c, nil
}

func expandPaths(field, text string) (string, error) {
	if name, ok := strings.CutPrefix(text, "@"); ok && field == "token" {
		name, err := parse.Path(name)
		return "@" + name, err
	}
	if strings.HasSuffix(field, "_file") {
		return parse.Path(text)
	}
	return text, nil
}

// findContextFile returns the first candidate that exists, or "" if none does. What exists and cannot be looked at
// is returned as well: reading it then gives an error, which is better than going on without it.
func findContextFile(candidates []string) string {
	for _, path := range candidates {
		if _, err := os.Stat(path); err == nil || !errors.Is(err, os.ErrNotExist) {
			return path
		}
	}
	return ""
}
