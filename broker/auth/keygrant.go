package auth

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// KeyResourcePrefix begins a resource that names record keys: key:TENANT/NAMESPACE/STREAM/KEY. The key is
// percent-encoded, and a final asterisk makes it a prefix. Earlier releases match such a resource against no stream, so
// they grant nothing for it.
const KeyResourcePrefix = "key:"

// EscapeKey encodes a key for a resource. The result contains no wildcard.
func EscapeKey(key string) string { return strings.ReplaceAll(url.QueryEscape(key), "+", "%20") }

// keyRange is one key or, if prefix is set, all keys that begin with it.
type keyRange struct {
	key    string
	prefix bool
}

// parseKeyResource returns the keys that a resource with KeyResourcePrefix names.
func parseKeyResource(resource string) (keyRange, error) {
	_, item, ok := cutItem(resource)
	if !ok || item == "" {
		return keyRange{}, errors.New("the resource must be key:TENANT/NAMESPACE/STREAM/KEY, with a key that is not empty")
	}
	encoded, prefix := strings.CutSuffix(item, "*")
	if strings.Contains(encoded, "*") {
		return keyRange{}, errors.New("only a final * is a wildcard in a key; write a literal * as %2A")
	}
	key, err := url.PathUnescape(encoded)
	if err != nil {
		return keyRange{}, fmt.Errorf("the key must be percent-encoded: %w", err)
	}
	return keyRange{key, prefix}, nil
}

func checkKeyPermission(action Action, resource string) error {
	if action != StreamPublish && action != StreamRead {
		return fmt.Errorf("only %s and %s can be granted on record keys", StreamPublish, StreamRead)
	}
	_, err := parseKeyResource(resource)
	return err
}

// RecordKeys is a set of record keys. It is nil if it is empty.
type RecordKeys []keyRange

// Contains reports whether key is in the set.
func (keys RecordKeys) Contains(key []byte) bool {
	return slices.ContainsFunc(keys, func(r keyRange) bool {
		if r.prefix && len(key) > len(r.key) {
			return string(key[:len(r.key)]) == r.key
		}
		return string(key) == r.key
	})
}

// Covers reports whether the set contains key or, if prefix is set, all keys that begin with key.
func (keys RecordKeys) Covers(key string, prefix bool) bool {
	return slices.ContainsFunc(keys, func(r keyRange) bool {
		return r.prefix && strings.HasPrefix(key, r.key) || !prefix && key == r.key
	})
}

// String describes the set in an error message, and abbreviates a large one.
func (keys RecordKeys) String() string {
	const shown = 3
	var parts []string
	for _, r := range keys[:min(len(keys), shown)] {
		parts = append(parts, r.String())
	}
	if len(keys) > shown {
		parts = append(parts, fmt.Sprintf("and %d more", len(keys)-shown))
	}
	return strings.Join(parts, ", ")
}

// String describes the range in an error message.
func (r keyRange) String() string {
	if r.prefix {
		return fmt.Sprintf("prefix %.64q", r.key)
	}
	return fmt.Sprintf("key %.64q", r.key)
}

// keyParent returns the part of a resource that precedes a key of s.
func keyParent(s Stream) string {
	return KeyResourcePrefix + s.Tenant + "/" + s.Namespace + "/" + s.Name
}

// GrantedKeys returns the record keys of a stream that the principal's grants by key name for an action. Decide and
// AllowsStream ignore those grants, so a caller that does not check keys denies their holder.
func (p *Principal) GrantedKeys(action Action, s Stream) (keys RecordKeys) {
	if p == nil || p.Tenant != s.Tenant {
		return nil
	}
	parent := keyParent(s)
	for _, g := range p.grants[action] {
		if g.keys != nil && g.parent.match(parent) {
			keys = append(keys, *g.keys)
		}
	}
	return keys
}
