package wire

import (
	"reflect"
	"testing"
)

const packedExample = "\x07\x01\x02\x01x" + "\x03\x05\x00\x00"

func unpackAll(packed []byte) (records []GroupRecord, err error) {
	err = UnpackGroupRecords(packed, func(r GroupRecord) { records = append(records, r) })
	return records, err
}

func TestPackedGroupRecords(t *testing.T) {
	want := []GroupRecord{{Offset: 7, Attempts: 1, SkippedBefore: 2, Payload: []byte("x")}, {Offset: 10, Attempts: 5, Payload: []byte{}}}
	if got, err := unpackAll([]byte(packedExample)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
	for _, n := range []int{3, 4} {
		if _, err := unpackAll([]byte(packedExample[:n])); err == nil {
			t.Errorf("the first %d bytes were accepted", n)
		}
	}
}

func FuzzUnpackGroupRecords(f *testing.F) {
	f.Add([]byte(packedExample))
	f.Fuzz(func(t *testing.T, packed []byte) {
		first, _ := unpackAll(packed)
		if second, err := unpackAll(PackGroupRecords(first)); err != nil || !reflect.DeepEqual(first, second) {
			t.Errorf("%+v became %+v: %v", first, second, err)
		}
	})
}
