package felix

import (
	"bytes"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func FuzzPubReadsWhatSubPrints(f *testing.F) {
	f.Add([]byte("k"), []byte("v\n<"), []byte("h"), false)
	f.Add([]byte{}, []byte{}, []byte{}, false)
	f.Add([]byte{0xff}, []byte{0xfe}, []byte{0xfd}, false)
	f.Add([]byte("k"), []byte(`{"null":true,"key":""}`), []byte("h"), true)
	f.Fuzz(func(t *testing.T, key, payload, header []byte, tombstone bool) {
		if m, err := new(input).jsonMessage(payload, ""); err == nil && m.Tombstone && !m.Keyed {
			t.Errorf("parse %q: got a tombstone without a key, want an empty value", payload)
		}
		want := client.Message{Keyed: true, Key: key, Tombstone: tombstone, Headers: []client.Header{{Name: "n", Value: header}}}
		if !tombstone {
			want.Payload = payload
		}
		var line bytes.Buffer
		e := client.Event{Payload: want.Payload, Metadata: &client.Metadata{Keyed: true, Key: key, Null: tombstone, Headers: want.Headers}}
		testkit.Must(t, jsonPrinter{}.print(&line, 0, e))
		got, err := parseJSONRecord(line.Bytes())
		if diff := cmp.Diff(want, got.Message, cmp.Comparer(bytes.Equal)); err != nil || diff != "" {
			t.Errorf("parse %s: error %v (-want +got):\n%s", &line, err, diff)
		}
	})
}

func TestPubRejectsOtherJSON(t *testing.T) {
	for _, line := range []string{
		`text`, `null`, `{}`, `{"key":"k"}`, `{"payload":"v","price":1}`, `{"payload":{"n":1}}`, `{"payload":"a"}{"payload":"b"}`, "{\"payload\":\"\xe9\"}",
		`{"null":true,"key":"k","payload":"v"}`, `{"payload":"a","payload_base64":"Yg=="}`, `{"payload":"","key":"a","key_base64":"Yg=="}`,
		`{"payload":"v","key":"k","offset":1,"failback":{}}`,
	} {
		if m, err := parseJSONRecord([]byte(line)); err == nil {
			t.Errorf("parse %s: got %+v, want an error", line, m)
		}
	}
}

func TestPubRejectsLoneSurrogates(t *testing.T) {
	for text, want := range map[string]bool{
		`\ud83d`: true, `\uDE00x`: true, `\ud83d\u0041`: true, `\ude00\ud83d`: true, `\\\ud83d`: true, `\ud83d\ude00\ude00`: true,
		`\ud83d\ude00`: false, `\\ud83d`: false, `\ufffd`: false,
	} {
		if _, err := parseJSONRecord([]byte(`{"payload":"` + text + `"}`)); (err != nil) != want {
			t.Errorf("parse the payload %s: got error %v, want an error: %t", text, err, want)
		}
	}
}
