package catalog

import (
	"errors"
	"fmt"
	"regexp"
)

const maxNamePartLen = 128

var partPattern = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9._-]{0,127}$`)

// Name is a stream's fully qualified name. Its parts cannot contain '/', ':' or '*', so the joined form is
// unambiguous and can be used in permissions and paths.
type Name struct {
	Tenant    string `json:"tenant"`
	Namespace string `json:"namespace"`
	Stream    string `json:"stream"`
}

// String returns "tenant/namespace/stream".
func (n Name) String() string { return n.Tenant + "/" + n.Namespace + "/" + n.Stream }

// key returns a sort key that orders names by tenant, then namespace, then stream. String does not give that order,
// because '-' and '.' sort before '/'.
func (n Name) key() string { return n.Tenant + "\x00" + n.Namespace + "\x00" + n.Stream }

// Validate reports every invalid part of the name.
func (n Name) Validate() error {
	return errors.Join(checkPart("tenant", n.Tenant), checkPart("namespace", n.Namespace), checkPart("stream", n.Stream))
}

func checkPart(field, s string) error {
	if !partPattern.MatchString(s) {
		return fmt.Errorf("%s %q: must be 1 to %d characters from A-Z a-z 0-9 . _ - and must not start with . or -", field, s, maxNamePartLen)
	}
	return nil
}
