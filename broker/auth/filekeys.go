package auth

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/base/reload"
)

// FileKeysConfig configures FileKeys.
type FileKeysConfig struct {
	// Paths maps each tenant to its JWKS file. At least one entry is required.
	Paths map[string]string
	// FS is the file system. Defaults to vfs.OS.
	FS vfs.FS
	// Every is the minimum interval at which a file is checked for changes. Defaults to 1 s.
	Every time.Duration
	// Now is the clock. Defaults to time.Now.
	Now func() time.Time
	// OnProblem, if set, is called when a file becomes unusable or its error message changes, and with a nil error when
	// the file recovers. It runs on the goroutine that calls Verify and must not block.
	OnProblem func(tenant string, err error)
}

// Validate returns all configuration errors.
func (c FileKeysConfig) Validate() error {
	var errs []error
	if len(c.Paths) == 0 {
		errs = append(errs, errors.New("auth: no key files"))
	}
	for _, tenant := range slices.Sorted(maps.Keys(c.Paths)) {
		if tenant == "" || c.Paths[tenant] == "" {
			errs = append(errs, fmt.Errorf("auth: key file %q for tenant %q: both are required", c.Paths[tenant], tenant))
		}
	}
	if c.Every < 0 {
		errs = append(errs, errors.New("auth: key file reload interval is negative"))
	}
	return errors.Join(errs...)
}

// ParseKeyFlag parses a key file flag of the form tenant=path.
func ParseKeyFlag(s string) (tenant, path string, err error) {
	tenant, path, ok := strings.Cut(s, "=")
	if !ok || tenant == "" || path == "" {
		return "", "", fmt.Errorf("key file %q: must be tenant=path", s)
	}
	return tenant, path, nil
}

// maxKeyFileBytes is the size above which a JWKS file is treated as unusable. A set of MaxKeys keys is far smaller.
const maxKeyFileBytes = 1 << 20

// FileKeys is a KeySource that reads one JWKS file per tenant and reloads it on change. The empty set {"keys":[]}
// rejects all of a tenant's tokens. If a file becomes unreadable or invalid, its previous keys stay in use.
type FileKeys struct {
	files map[string]*reload.Value[*KeySet] // each tenant's reloadable key file
}

// NewFileKeys reads all files. It fails if any of them is unusable.
func NewFileKeys(cfg FileKeysConfig) (*FileKeys, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if cfg.FS == nil {
		cfg.FS = vfs.OS
	}
	cfg.Every = cmp.Or(cfg.Every, time.Second)
	f := &FileKeys{files: make(map[string]*reload.Value[*KeySet], len(cfg.Paths))}
	var errs []error
	for _, tenant := range slices.Sorted(maps.Keys(cfg.Paths)) {
		f.files[tenant] = cfg.keyFile(tenant)
		errs = append(errs, f.files[tenant].Reload())
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return f, nil
}

// keyFile returns the reloader of a tenant's keys. The KeySet is replaced only when the file's content changes, because
// a new KeySet invalidates the tenant's cached tokens.
func (c FileKeysConfig) keyFile(tenant string) *reload.Value[*KeySet] {
	path := c.Paths[tenant]
	wrap := func(err error) error {
		if err == nil {
			return nil
		}
		return fmt.Errorf("auth: key file of tenant %s: %w", tenant, err)
	}
	var reported error
	var loaded bool
	return reload.New(reload.Config[*KeySet]{
		Paths: []string{path}, Interval: c.Every, Now: c.Now,
		Stat: func(path string) (fs.FileInfo, error) {
			info, err := c.FS.Stat(path)
			if err == nil && info.Size() > maxKeyFileBytes {
				err = &fs.PathError{Op: "read", Path: path, Err: fmt.Errorf("larger than %d bytes", maxKeyFileBytes)}
			}
			return info, wrap(err)
		},
		Read: func() ([][]byte, error) {
			data, err := vfs.ReadFile(c.FS, path)
			return [][]byte{data}, wrap(err)
		},
		Parse: func(data [][]byte) (*KeySet, error) {
			set, err := ParseJWKS(data[0])
			// A set with only other key types is a mistake at start-up. Later, it also withdraws the keys in use.
			withdrawn := loaded && errors.Is(err, errOnlyOtherKeys)
			if withdrawn || errors.Is(err, errEmptySet) {
				set, err = new(KeySet), nil
			}
			if err != nil {
				return nil, wrap(fmt.Errorf("%s: %w", path, err))
			}
			loaded = true
			return set, nil
		},
		OnChange: func(_ *KeySet, err error) {
			if c.OnProblem != nil && fmt.Sprint(err) != fmt.Sprint(reported) {
				reported = err
				c.OnProblem(tenant, err)
			}
		},
	})
}

// KeySet returns the tenant's current keys, or ErrUnknownTenant. It first checks the file for changes, at most once per
// FileKeysConfig.Every. Callers that arrive during a check receive the previous keys.
func (f *FileKeys) KeySet(tenant string) (*KeySet, error) {
	file := f.files[tenant]
	if file == nil {
		return nil, ErrUnknownTenant
	}
	return file.Get(), nil
}

// Problems returns the error of each tenant whose file is currently unusable and whose previous keys are in use.
func (f *FileKeys) Problems() map[string]error {
	out := make(map[string]error)
	for tenant, file := range f.files {
		if err := file.Err(); err != nil {
			out[tenant] = err
		}
	}
	return out
}
