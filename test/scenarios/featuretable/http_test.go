package featuretable

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/gobwas/ws"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
	"felix.dev/felix/internal/testkit/ssetest"
	"felix.dev/felix/internal/testkit/wstest"
)

// jsonRecord is a record in an HTTP response or in the JSON output of a command.
type jsonRecord struct {
	Shard   uint32 `json:"shard"`
	Offset  uint64 `json:"offset"`
	Payload string `json:"payload"`
}

func (v *view) streamPath(path string) string {
	return fmt.Sprintf("/v1/streams/%s/%s/%s/%s", simcluster.Tenant, namespace, v.stream.Name, path)
}

// get requests a path below the stream's URL. The caller closes the body.
func (v *view) get(path, lastEventID string) (status int, body io.ReadCloser) {
	url := v.node().Broker().HTTPURL() + v.streamPath(path)
	r, err := http.NewRequestWithContext(v.ctx(), http.MethodGet, url, nil)
	testkit.Must(v, err)
	r.Header = http.Header{"Authorization": {"Bearer " + v.cluster.Token}, "Last-Event-Id": {lastEventID}}
	response, err := v.cluster.HTTP().Do(r)
	testkit.Must(v, err)
	return response.StatusCode, response.Body
}

func (v *view) getOK(path, lastEventID string) io.ReadCloser {
	v.Helper()
	status, body := v.get(path, lastEventID)
	if status != http.StatusOK {
		defer body.Close()
		text, _ := io.ReadAll(body)
		v.Fatalf("GET %s: status %d: %s", path, status, text)
	}
	return body
}

func httpPages(v *view) []cell {
	return everywhere(func() {
		v.eachShard(func(shard uint32, want []record) {
			var got []record
			for from := "earliest"; ; {
				var page struct {
					Records   []jsonRecord
					Next, End uint64
				}
				body := v.getOK(fmt.Sprintf("records?shard=%d&limit=4&from=%s", shard, from), "")
				err := json.NewDecoder(body).Decode(&page)
				body.Close()
				testkit.Must(v, err)
				for _, r := range page.Records {
					got = append(got, record{Offset: r.Offset, Payload: r.Payload})
				}
				if page.Next >= page.End {
					break
				}
				if from == fmt.Sprint(page.Next) {
					v.Fatalf("shard %d: no progress at offset %d of %d", shard, page.Next, page.End)
				}
				from = fmt.Sprint(page.Next)
			}
			v.wantRecords(shard, got, want)
			for _, offset := range v.goneOffsets(shard) {
				status, body := v.get(fmt.Sprintf("records?shard=%d&from=%d", shard, offset), "")
				if body.Close(); status != http.StatusRequestedRangeNotSatisfiable {
					v.Errorf("shard %d, offset %d: status %d, want 416", shard, offset, status)
				}
			}
		})
	})
}

// httpEvents reconnects like a browser, with the id of the first record that it received before the change.
func httpEvents(v *view) []cell { return resumedEvents(v, v.getOK) }

// webSocket is like httpEvents, with a new connection for each subscription.
func webSocket(v *view) []cell { return resumedEvents(v, v.getOverWebSocket) }

// socketBody is a response that closes its connection.
type socketBody struct {
	io.Reader
	socket *wstest.Client
}

func (b socketBody) Close() error {
	b.socket.Close()
	return nil
}

func (v *view) getOverWebSocket(path, lastEventID string) io.ReadCloser {
	ctx, dialer := v.ctx(), ws.Dialer{NetDial: v.cluster.Net.Host(simcluster.ClientHost).DialContext}
	socket, err := wstest.Dial(ctx, dialer, "ws"+strings.TrimPrefix(v.node().Broker().HTTPURL(), "http"), nil)
	testkit.Must(v, err)
	context.AfterFunc(ctx, socket.Close)
	if end := socket.Authenticate(simcluster.Tenant, v.cluster.Token); end.Status != http.StatusOK {
		v.Fatalf("authentication: %+v", end)
	}
	return socketBody{socket.Start(wstest.Request{
		Op: http.MethodGet, Path: v.streamPath(path), Headers: map[string]string{"Last-Event-ID": lastEventID},
	}), socket}
}

func resumedEvents(v *view, get func(path, lastEventID string) io.ReadCloser) []cell {
	const path = "events?from=earliest&format=json"
	body := get(path, "")
	defer body.Close()
	var first jsonRecord
	var id string
	for events := ssetest.NewReader(body); first.Payload == ""; {
		e, err := events.Next()
		testkit.Must(v, err)
		if id = e.ID; e.Type == "" {
			testkit.Must(v, json.Unmarshal([]byte(e.Data), &first))
		}
	}
	resumes := func(wantGaps bool) func() {
		return func() {
			want, got, gaps := make([][]record, len(v.shards)), make([][]record, len(v.shards)), map[uint32]bool{}
			missing := 0
			v.eachShard(func(shard uint32, records []record) {
				want[shard] = slices.DeleteFunc(slices.Clone(records), func(r record) bool { return r.Payload == first.Payload })
				if missing += len(want[shard]); wantGaps && shard < initialShards {
					gaps[shard] = true
				}
			})
			body := get(path, id)
			defer body.Close()
			for events := ssetest.NewReader(body); missing > 0 || len(gaps) > 0; {
				var r jsonRecord
				e, err := events.Next()
				switch {
				case err == nil && e.Type == "start":
				case err != nil || json.Unmarshal([]byte(e.Data), &r) != nil || e.Type != "" && (e.Type != "gap" || !gaps[r.Shard]):
					v.Fatalf("got %+v, %v after %v; want %v and gaps in %v", e, err, got, want, gaps)
				case e.Type == "gap":
					delete(gaps, r.Shard)
				default:
					got[r.Shard], missing = append(got[r.Shard], record{Offset: r.Offset, Payload: r.Payload}), missing-1
				}
			}
			v.eachShard(func(shard uint32, _ []record) { v.wantRecords(shard, got[shard], want[shard]) })
		}
	}
	return []cell{
		on(resumes(true), trim, trimInGap, ageLimit, sizeLimit, recreate, recreateMore, recreateFewer),
		on(resumes(false), addShards, restore, failover, drain),
	}
}
