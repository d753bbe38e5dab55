package tokens

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"felix.dev/felix/broker/auth"
)

// Grant names a stream or cache, and the keys of it that a token may use. Set exactly one of Key, KeyPrefix and AllKeys,
// so that a key that is empty by mistake is an error instead of a grant on every key.
type Grant struct {
	// Name is the name of the stream or cache.
	Name string
	// Namespace defaults to "default".
	Namespace string
	// Key grants one key.
	Key string
	// KeyPrefix grants the keys that begin with it. End it with a separator, because "acme" also covers "acme2".
	KeyPrefix string
	// AllKeys grants the whole stream or cache.
	AllKeys bool
}

func (o *Options) permissions(tenant string) (all []string, err error) {
	for _, option := range []struct {
		name   string
		action auth.Action
		grants []Grant
	}{
		{"Read", auth.StreamRead, o.Read},
		{"Publish", auth.StreamPublish, o.Publish},
		{"Consume", auth.StreamSubscribe, o.Consume},
		{"ReadCache", auth.CacheRead, o.ReadCache},
		{"WriteCache", auth.CacheWrite, o.WriteCache},
	} {
		for _, g := range option.grants {
			resource, err := g.resource(tenant, option.action)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", option.name, err)
			}
			all = append(all, string(option.action)+":"+resource)
		}
	}
	if len(all) == 0 {
		return nil, errors.New("a token needs a grant: set Read, Publish, Consume, ReadCache or WriteCache")
	}
	return all, nil
}

func (g Grant) resource(tenant string, action auth.Action) (string, error) {
	namespace := cmp.Or(g.Namespace, "default")
	if err := errors.Join(checkName("Name", g.Name), checkName("Namespace", namespace)); err != nil {
		return "", err
	}
	key, wildcard := g.Key, ""
	if g.KeyPrefix != "" {
		key, wildcard = g.KeyPrefix, "*"
	}
	path := tenant + "/" + namespace + "/" + g.Name
	switch hasBoth := g.Key != "" && g.KeyPrefix != ""; {
	case hasBoth, g.AllKeys == (key != ""):
		return "", fmt.Errorf("the grant on %s needs exactly one of Key, KeyPrefix and AllKeys", g.Name)
	case g.AllKeys && action.OnCache():
		return auth.CacheResource(tenant, namespace, g.Name), nil
	case g.AllKeys:
		return auth.StreamResource(tenant, namespace, g.Name), nil
	case action == auth.StreamSubscribe:
		return "", fmt.Errorf("the grant on %s needs AllKeys, because a consumer group receives every key", g.Name)
	case !action.OnCache():
		return auth.KeyResourcePrefix + path + "/" + auth.EscapeKey(key) + wildcard, nil
	case !utf8.ValidString(key), strings.HasSuffix(g.Key, "*"): // permissions on cache keys have no escape
		return "", fmt.Errorf("the cache key %.40q must be UTF-8, and must not end with *, which would grant other keys too", key)
	}
	return auth.CacheResource(tenant, namespace, g.Name) + "/" + key + wildcard, nil
}

var namePattern = regexp.MustCompile(`^\w[\w.-]*$`)

func checkName(field, name string) error {
	if !namePattern.MatchString(name) {
		return fmt.Errorf("the %s %.128q must consist of A-Z a-z 0-9 . _ - and must not start with . or -", field, name)
	}
	return nil
}
