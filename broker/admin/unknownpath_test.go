package admin

import (
	"encoding/json"
	"net/http"
	"testing"
)

func TestUnknownPathIsRecognizedWithoutItsText(t *testing.T) {
	var reworded Error
	_, _, body := newTestServer(t).request(http.MethodGet, "/v1/later", "", "")
	if err := json.Unmarshal([]byte(body), &reworded); err != nil {
		t.Fatal(err)
	}
	reworded.Message = "reworded"
	for err, want := range map[error]bool{
		&reworded:                           true,
		notFound("no such path: /v1/later"): true,
		notFound("no such consumer group"):  false,
		nil:                                 false,
	} {
		if got := IsUnknownPath(err); got != want {
			t.Errorf("IsUnknownPath(%v): got %v, want %v", err, got, want)
		}
	}
}
