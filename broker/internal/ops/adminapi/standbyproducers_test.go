package adminapi

import "testing"

func TestGoldenProducersCursor(t *testing.T) {
	if got, want := string(producersCursor("id", 3, 4, 300)), "\x02\x03\x04\xac\x02\x02id"; got != want {
		t.Errorf("encode the cursor: got %q, want %q", got, want)
	}
}
