package wire

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sort"
	"strings"
)

// FeatureHiKeyFilter enables the KeyFilter and Last fields of Subscribe and StreamRead. It is an extension to the base
// protocol. A broker without it ignores those fields, so a client must check the bit before it sends them.
const FeatureHiKeyFilter FeaturesHi = 0x0000_1000

// ReasonKeyFilter is the ErrorDetail.Reason of an error caused by a key filter.
const ReasonKeyFilter = "key_filter"

// ReasonIndexing is the reason of a retryable CodeShardUnavailable error: a search by key timed out without the key index.
const ReasonIndexing = "indexing"

// Limits of a KeyFilter, and of a start at the last records.
const (
	MaxFilterTerms  = 256    // keys and prefixes
	MaxFilterBytes  = MaxKey // total length of the keys and prefixes
	MaxFilterPrefix = 256    // length of one prefix
	MaxLastRecords  = 10_000
)

// ErrFilterLimit matches, with errors.Is, the error of a key filter that exceeds a limit.
var ErrFilterLimit = errors.New("the key filter is too large")

var errEmptyFilter = errors.New("the key filter names no key and no prefix")

// KeyFilter selects the records whose key equals one of its keys or starts with one of its prefixes. A record without a
// key matches only the zero value, which selects every record. A KeyFilter is immutable, and two filters that select
// the same records are equal.
type KeyFilter struct {
	// table has termBytes for each term: 1 for a prefix or 0 for a key, and the term's end in text as a u16. The terms
	// are sorted, and none starts with another term that is a prefix.
	table, text string
	err         error // why a decoded filter is invalid; such a filter matches nothing
}

const termBytes = 3

// KeyTerm is one key or prefix of a KeyFilter.
type KeyTerm struct {
	Text   string // arbitrary bytes
	Prefix bool
}

func (t KeyTerm) covers(o KeyTerm) bool {
	return t == o || t.Prefix && strings.HasPrefix(o.Text, t.Text)
}

// NewKeyFilter returns the filter for the given keys and prefixes, or the zero value if there are none. The error
// matches ErrFilterLimit, and the filter that is returned with it matches nothing.
func NewKeyFilter[T ~string | ~[]byte](keys, prefixes []T) (KeyFilter, error) {
	if n := len(keys) + len(prefixes); n > MaxFilterTerms {
		return oversizedFilter("it has %d keys and prefixes, the limit is %d", n, MaxFilterTerms)
	}
	terms, size := make([]KeyTerm, 0, len(keys)+len(prefixes)), 0
	for i, text := range slices.Concat(prefixes, keys) {
		if i < len(prefixes) && len(text) > MaxFilterPrefix {
			return oversizedFilter("a prefix has %d bytes, the limit is %d", len(text), MaxFilterPrefix)
		}
		terms, size = append(terms, KeyTerm{string(text), i < len(prefixes)}), size+len(text)
	}
	if size > MaxFilterBytes {
		return oversizedFilter("its keys and prefixes have %d bytes, the limit is %d", size, MaxFilterBytes)
	}
	slices.SortStableFunc(terms, func(a, b KeyTerm) int { return cmp.Compare(a.Text, b.Text) }) // a prefix precedes an equal key
	var table, text []byte
	var last KeyTerm
	for i, t := range terms {
		if i > 0 && last.covers(t) {
			continue
		}
		var kind byte
		if t.Prefix {
			kind = 1
		}
		text, last = append(text, t.Text...), t
		table = append(table, kind, byte(len(text)>>8), byte(len(text)))
	}
	return KeyFilter{table: string(table), text: string(text)}, nil
}

func oversizedFilter(format string, args ...any) (KeyFilter, error) {
	err := fmt.Errorf("%w: "+format, append([]any{ErrFilterLimit}, args...)...)
	return KeyFilter{err: err}, err
}

// IsZero reports whether f selects every record.
func (f KeyFilter) IsZero() bool { return f.table == "" && f.err == nil }

// Required returns f, or an invalid filter if f is the zero value. An empty list of keys then cannot select every record.
func (f KeyFilter) Required() KeyFilter {
	if f.IsZero() {
		f.err = errEmptyFilter
	}
	return f
}

// KeyFilterCode returns the error code for an error of NewKeyFilter or KeyFilter.Validate.
func KeyFilterCode(err error) Code {
	if errors.Is(err, ErrFilterLimit) {
		return CodeLimitExceeded
	}
	return CodeInvalidRequest
}

// Equal reports whether f and o select the same records.
func (f KeyFilter) Equal(o KeyFilter) bool { return f == o }

// Validate returns an error if f was decoded from a filter that is empty or exceeds a limit.
func (f KeyFilter) Validate() error { return f.err }

// Len returns the number of keys and prefixes, without those that another one covers.
func (f KeyFilter) Len() int { return len(f.table) / termBytes }

// Size returns the bytes that f occupies.
func (f KeyFilter) Size() int { return len(f.table) + len(f.text) }

func (f KeyFilter) term(i int) KeyTerm {
	at, begin := i*termBytes, 0
	if i > 0 {
		begin = int(f.table[at-2])<<8 | int(f.table[at-1])
	}
	return KeyTerm{f.text[begin : int(f.table[at+1])<<8|int(f.table[at+2])], f.table[at] == 1}
}

// Terms yields the keys and prefixes in ascending order. No key matches more than one of them.
func (f KeyFilter) Terms() iter.Seq[KeyTerm] {
	return func(yield func(KeyTerm) bool) {
		for i := range f.Len() {
			if !yield(f.term(i)) {
				return
			}
		}
	}
}

// Match reports whether f selects a record. keyed is false if the record has no key.
func (f KeyFilter) Match(key []byte, keyed bool) bool {
	if f.table == "" || !keyed {
		return f.IsZero()
	}
	n := sort.Search(f.Len(), func(i int) bool { return f.term(i).Text > string(key) })
	if n == 0 {
		return false
	}
	t := f.term(n - 1)
	if t.Prefix && len(key) > len(t.Text) {
		key = key[:len(t.Text)]
	}
	return t.Text == string(key)
}

// Covers reports whether every key and prefix of o lies within one key or prefix of f. Only the zero value covers the
// zero value.
func (f KeyFilter) Covers(o KeyFilter) bool {
	if f.IsZero() || o.IsZero() {
		return f.IsZero()
	}
	for t := range o.Terms() {
		n := sort.Search(f.Len(), func(i int) bool { return f.term(i).Text > t.Text })
		if n == 0 || !f.term(n-1).covers(t) {
			return false
		}
	}
	return true
}

// String describes f for logs and errors. It abbreviates a long filter.
func (f KeyFilter) String() string {
	const shown = 3
	switch {
	case f.err != nil:
		return "an invalid key filter"
	case f.IsZero():
		return "all records"
	}
	var parts []string
	for i := range min(f.Len(), shown) {
		if t := f.term(i); t.Prefix {
			parts = append(parts, fmt.Sprintf("key prefix %.64q", t.Text))
		} else {
			parts = append(parts, fmt.Sprintf("key %.64q", t.Text))
		}
	}
	if f.Len() > shown {
		parts = append(parts, fmt.Sprintf("%d more", f.Len()-shown))
	}
	return strings.Join(parts, ", ")
}

type keyFilterJSON struct {
	Keys     [][]byte `json:"keys,omitempty"`
	Prefixes [][]byte `json:"prefixes,omitempty"`
}

// MarshalJSON encodes f as {"keys":[…],"prefixes":[…]} with base64 elements, or as null if f is the zero value.
func (f KeyFilter) MarshalJSON() ([]byte, error) {
	if f.IsZero() {
		return []byte("null"), nil
	}
	var j keyFilterJSON
	for t := range f.Terms() {
		if t.Prefix {
			j.Prefixes = append(j.Prefixes, []byte(t.Text))
		} else {
			j.Keys = append(j.Keys, []byte(t.Text))
		}
	}
	return json.Marshal(j)
}

// maxFilterJSON limits an encoded filter, so that decoding allocates little. Any valid filter is much shorter.
const maxFilterJSON = 4 * MaxFilterBytes

// UnmarshalJSON decodes the output of MarshalJSON. It accepts a filter that is empty or exceeds a limit, so that the
// receiver can reject the request with the error of Validate and keep the connection.
func (f *KeyFilter) UnmarshalJSON(b []byte) error {
	if len(b) > maxFilterJSON {
		*f, _ = oversizedFilter("its encoding has %d bytes, the limit is %d", len(b), maxFilterJSON)
		return nil
	}
	var j *keyFilterJSON
	if err := json.Unmarshal(b, &j); err != nil {
		return err
	}
	if *f = (KeyFilter{}); j == nil {
		return nil
	}
	decoded, _ := NewKeyFilter(j.Keys, j.Prefixes) // Validate returns the error
	*f = decoded.Required()
	return nil
}

// A CBOR byte string starts with cborBytes plus its length, or plus 24 to 27 if 1, 2, 4 or 8 bytes of length follow.
const cborBytes, cborLength8, cborLength32, cborLength64 = 0x40, 0x58, 0x5a, 0x5b

// MarshalCBOR encodes f for a multiplexed request, as a byte string that contains its JSON form.
func (f KeyFilter) MarshalCBOR() ([]byte, error) {
	text, err := f.MarshalJSON()
	return append(binary.BigEndian.AppendUint32([]byte{cborLength32}, uint32(len(text))), text...), err
}

// UnmarshalCBOR decodes one well-formed CBOR item, which must be a byte string as in MarshalCBOR.
func (f *KeyFilter) UnmarshalCBOR(b []byte) error {
	if len(b) == 0 || b[0] < cborBytes || b[0] > cborLength64 {
		return malformed("key_filter", "not a byte string")
	}
	head := 1
	if b[0] >= cborLength8 {
		head += 1 << (b[0] - cborLength8)
	}
	return f.UnmarshalJSON(b[min(head, len(b)):])
}
