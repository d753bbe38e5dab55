package sim

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"felix.dev/felix/internal/testkit/simcluster"
)

type httpRecord struct {
	Offset       uint64
	Key, Payload string
}

// startHTTPReader follows the shard with pages and short event streams, each from a random broker or relay.
func (s *storage) startHTTPReader(from uint64) {
	r, rng, nodes, c := s.follow("the HTTP reader", from), s.fork(), s.c.Nodes(), s.c.HTTP()
	s.load.readers.repeat(rng, time.Second, func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		resource, decode := "records?limit=20", decodePage
		if rng.IntN(2) == 0 {
			resource, decode = "events?format=json", decodeEvents
		}
		url := fmt.Sprintf("http://%s/v1/streams/%s/%s/%s/%s&shard=0&from=%d",
			nodes[rng.IntN(len(nodes))].Config.HTTP.Listen, simcluster.Tenant, namespace, tableStream, resource, r.end)
		request, _ := http.NewRequestWithContext(ctx, http.MethodGet, url, nil) // the URL is valid
		request.Header.Set("Authorization", "Bearer "+s.c.Token)
		response, err := c.Do(request)
		if err != nil {
			return // faults may fail it
		}
		defer response.Body.Close()
		if response.StatusCode == http.StatusBadRequest {
			s.t.Errorf("GET %s: got status 400, want records or a temporary error", url)
		}
		records, next := decode(response.Body)
		for _, record := range records {
			s.receive(r, update{record.Offset, record.Key, record.Payload})
		}
		s.advance(r, next)
	})
}

func decodePage(body io.Reader) (_ []httpRecord, next uint64) {
	var page struct {
		Records []httpRecord
		Next    uint64
	}
	_ = json.NewDecoder(body).Decode(&page) // an error response or a partial page sets no field
	return page.Records, page.Next
}

func decodeEvents(body io.Reader) (records []httpRecord, next uint64) {
	for lines := bufio.NewScanner(body); lines.Scan(); {
		var record httpRecord
		if data, ok := strings.CutPrefix(lines.Text(), "data:"); ok && json.Unmarshal([]byte(data), &record) == nil && record.Key+record.Payload != "" {
			records, next = append(records, record), record.Offset+1
		}
	}
	return records, next
}
