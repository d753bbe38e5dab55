package yamlfile

import (
	"cmp"
	"encoding"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"felix.dev/felix/internal/text/parse"
)

// Normalizer validates the text of a string field and returns the value to store. The field parameter is a path such as
// "tls.client_auth".
type Normalizer func(field, text string) (string, error)

// Decode parses data as YAML into the struct that the out parameter points to. Every string value passes through
// normalize. An integer field with "bytes" in its name accepts size units.
func Decode(data []byte, out any, normalize Normalizer) error {
	d, v := decoder{normalize}, reflect.ValueOf(out).Elem()
	if err := d.decodeFile(data, v); err != nil {
		return explainInvisible(data, err, func(data []byte) error { return d.decodeFile(data, reflect.New(v.Type()).Elem()) })
	}
	return nil
}

type decoder struct{ normalize Normalizer }

func (d decoder) decodeFile(data []byte, v reflect.Value) error {
	root, err := parseDocument(data)
	if root == nil {
		return err
	}
	return d.decodeValue(root, v, "")
}

func errorAt(n *yaml.Node, field string, err error) error {
	return fmt.Errorf("line %d: %s: %w", n.Line, cmp.Or(field, "top level"), err)
}

func (d decoder) decodeValue(n *yaml.Node, v reflect.Value, field string) error {
	n = cmp.Or(n.Alias, n)
	_, isText := reflect.TypeAssert[encoding.TextUnmarshaler](v.Addr())
	switch kind := v.Kind(); {
	case n.ShortTag() == "!!null":
		if kind == reflect.String { // let the normalizer reject an empty value
			if _, err := d.normalize(field, ""); err != nil {
				return errorAt(n, field, err)
			}
		}
		return nil
	case isText:
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		return d.decodeValue(n, v.Elem(), field)
	case kind == reflect.Struct, kind == reflect.Map:
		return d.decodeMapping(n, v, field)
	case kind == reflect.Slice:
		return d.decodeList(n, v, field)
	}
	if n.Kind != yaml.ScalarNode {
		return errorAt(n, field, errors.New("expected a single value"))
	}
	if err := d.decodeScalar(n, v, field); err != nil {
		return errorAt(n, field, err)
	}
	if v.Kind() == reflect.String {
		return checkEdges(n, v.String())
	}
	return nil
}

func (d decoder) decodeList(n *yaml.Node, v reflect.Value, field string) error {
	if n.Kind != yaml.SequenceNode {
		return errorAt(n, field, errors.New("expected a list such as [a, b]"))
	}
	v.Set(reflect.MakeSlice(v.Type(), len(n.Content), len(n.Content)))
	var errs []error
	for i, item := range n.Content {
		errs = append(errs, d.decodeValue(item, v.Index(i), field))
	}
	return errors.Join(errs...)
}

func (d decoder) decodeMapping(n *yaml.Node, v reflect.Value, field string) error {
	var entries map[string]yaml.Node // decoding into a map resolves YAML merge keys (<<)
	if n.Decode(&entries) != nil {
		return errorAt(n, field, errors.New(`expected "name: value" pairs`))
	}
	if v.Kind() == reflect.Map {
		v.Set(reflect.MakeMap(v.Type()))
	}
	var errs []error
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		entry := entries[key]
		if err := checkEdges(keyNode(n, key), key); err != nil {
			errs = append(errs, err)
		} else if v.Kind() == reflect.Map {
			element := reflect.New(v.Type().Elem()).Elem()
			errs = append(errs, d.decodeValue(&entry, element, field+"."+key))
			v.SetMapIndex(reflect.ValueOf(key).Convert(v.Type().Key()), element)
		} else if target, ok := structField(v, key); ok {
			errs = append(errs, d.decodeValue(&entry, target, strings.TrimPrefix(field+"."+strings.ToLower(key), ".")))
		} else {
			errs = append(errs, errorAt(keyNode(n, key), field, fmt.Errorf("unknown field %q", key)))
		}
	}
	return errors.Join(errs...)
}

// keyNode returns the node of a key, or the mapping itself if the key was merged into it.
func keyNode(mapping *yaml.Node, key string) *yaml.Node {
	for pair := range slices.Chunk(mapping.Content, 2) {
		if pair[0].Value == key {
			return pair[0]
		}
	}
	return mapping
}

// structField finds a field by its JSON name, ignoring case as encoding/json does.
func structField(v reflect.Value, key string) (reflect.Value, bool) {
	for _, f := range reflect.VisibleFields(v.Type()) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" && name != "-" && strings.EqualFold(name, key) {
			return v.FieldByIndex(f.Index), true
		}
	}
	return reflect.Value{}, false
}

func (d decoder) decodeScalar(n *yaml.Node, v reflect.Value, field string) error {
	if u, ok := reflect.TypeAssert[encoding.TextUnmarshaler](v.Addr()); ok {
		return u.UnmarshalText([]byte(n.Value))
	}
	switch {
	case v.Kind() == reflect.String:
		text, err := d.normalize(field, n.Value)
		v.SetString(text)
		return err
	case v.Kind() == reflect.Bool:
		text := strings.ToLower(n.Value)
		v.SetBool(slices.Contains([]string{"true", "yes", "y", "on"}, text))
		if !v.Bool() && !slices.Contains([]string{"false", "no", "n", "off"}, text) {
			return errors.New("expected true or false")
		}
		return nil
	case v.CanInt():
		return setInt(v, field, n.Value)
	}
	err := n.Decode(v.Addr().Interface())
	switch {
	case err != nil && v.CanUint():
		return fmt.Errorf("expected an integer from 0 to %d", uint64(1)<<v.Type().Bits()-1)
	case err != nil && v.CanFloat():
		return errors.New("expected a number")
	}
	return err
}

func setInt(v reflect.Value, field, text string) error {
	n, err := parse.Int(text)
	if err != nil && strings.Contains(field[strings.LastIndex(field, ".")+1:], "bytes") {
		n, err = parse.Size(text)
	}
	if err == nil && v.OverflowInt(n) {
		return errors.New("the number is too large")
	}
	v.SetInt(n)
	return err
}
