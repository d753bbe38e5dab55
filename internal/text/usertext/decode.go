package usertext

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strings"
	"unicode/utf16"
)

// BOM is the UTF-8 byte order mark.
const BOM = "\ufeff"

const (
	utf16LE = "UTF-16LE"
	utf16BE = "UTF-16BE"
	utf32   = "UTF-32"
)

// WideEncoding returns "UTF-16LE", "UTF-16BE" or "UTF-32" if b is in that encoding, and "" otherwise. It recognizes a
// byte order mark, or four printable ASCII characters at the start of UTF-16 text.
func WideEncoding(b []byte) string {
	starts := func(prefix string) bool { return bytes.HasPrefix(b, []byte(prefix)) }
	switch {
	case starts("\xff\xfe\x00\x00"), starts("\x00\x00\xfe\xff"):
		return utf32
	case starts("\xff\xfe"), startsWithASCII(b, binary.LittleEndian):
		return utf16LE
	case starts("\xfe\xff"), startsWithASCII(b, binary.BigEndian):
		return utf16BE
	}
	return ""
}

func startsWithASCII(b []byte, order binary.ByteOrder) bool {
	for i := 0; i < 8; i += 2 {
		if len(b) < i+2 || order.Uint16(b[i:]) < ' ' || order.Uint16(b[i:]) > '~' {
			return false
		}
	}
	return true
}

// Decode converts UTF-16 to UTF-8, removes a byte order mark and leaves other data unchanged. It returns an error for
// UTF-32 and for truncated UTF-16.
func Decode(b []byte) ([]byte, error) {
	var order binary.ByteOrder
	switch WideEncoding(b) {
	case utf32:
		return nil, errors.New("the encoding is UTF-32; save the file as UTF-8")
	case utf16LE:
		order = binary.LittleEndian
	case utf16BE:
		order = binary.BigEndian
	}
	if order != nil {
		if len(b)%2 != 0 {
			return nil, errors.New("the UTF-16 text is truncated; save the file as UTF-8")
		}
		units := make([]uint16, len(b)/2)
		for i := range units {
			units[i] = order.Uint16(b[2*i:])
		}
		b = []byte(string(utf16.Decode(units)))
	}
	return bytes.TrimPrefix(b, []byte(BOM)), nil
}

// ReadFile reads a file and converts its contents with [Decode].
func ReadFile(path string) ([]byte, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if b, err = Decode(b); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return b, nil
}

// ReadValue returns the single value in a file, such as a token, without surrounding white space.
func ReadValue(path string) (string, error) {
	b, err := ReadFile(path)
	return strings.TrimSpace(string(b)), err
}
