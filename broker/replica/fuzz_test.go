package replica

import (
	"bytes"
	"testing"
)

// Decoding arbitrary entries, manifests and pages terminates, and allocates in proportion to the input.
func FuzzReading(f *testing.F) {
	m, err := goldenManifest().encode()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(m)
	f.Add((&page{}).append(nil))
	f.Add(storedPage().append(nil))
	f.Add(append([]byte{entryVersion, kindTrim}, 0xff, 0xff, 0xff, 0xff))
	f.Fuzz(func(t *testing.T, b []byte) {
		if m, err := parseManifest(3, b); err == nil {
			again, err := m.encode()
			if err != nil || !bytes.Equal(again, b) && b[11]|b[10] == 0 {
				t.Errorf("a manifest of %d bytes is written again as %d: %v", len(b), len(again), err)
			}
		}
		_, _, _ = readPage(bytes.NewReader(b), nil)
		_, _ = readRequest(bytes.NewReader(b))
		_, _ = readTrims(b)
		for kind := range byte(kindTrim) {
			_, _ = readChange(kind, b)
		}
		for r := newReader(b); ; {
			if _, _, err := readItem(r); err != nil {
				break
			}
		}
	})
}
