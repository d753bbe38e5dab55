package keymodel

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/client"
)

// Record is the Nth record of a key. Its text is the payload and, if it has one, the message ID.
type Record struct {
	Key string
	N   int
}

func (r Record) String() string { return fmt.Sprint(r.Key, ":", r.N) }

// Message returns the record without a message ID.
func (r Record) Message() client.Message {
	return client.Message{Key: []byte(r.Key), Payload: []byte(r.String())}
}

// Model has the records of a stream and the progress of its subscribers. It is safe for concurrent use.
type Model struct {
	t    testing.TB
	keys []string

	mu      sync.Mutex
	records map[string]Record      // by payload
	begun   map[string]int         // by key, the number of records whose publish has begun
	times   map[string][]time.Time // by key, when each publish began
	feeds   []*Feed
}

// New returns the model of an empty stream. It reports differences to t.
func New(t testing.TB, keys []string) *Model {
	return &Model{t: t, keys: keys, records: map[string]Record{}, begun: map[string]int{}, times: map[string][]time.Time{}}
}

// Append returns a key's next record. The caller must publish it until it is acknowledged.
func (m *Model) Append(key string) Record {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.begun[key]++
	m.times[key] = append(m.times[key], time.Now())
	r := Record{key, m.begun[key]}
	m.records[r.String()] = r
	return r
}

// CaughtUp returns an error unless every feed has started and has received the newest record of each of its keys. A feed
// that has already failed the test counts as caught up.
func (m *Model) CaughtUp() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, f := range m.feeds {
		for key, next := range f.next {
			if !f.failed && (!f.started || next.most <= m.begun[key]) {
				return fmt.Errorf("%s (started: %t, last error: %v): got key %s up to record %d, want %d", f, f.started, f.lastError, key, next.most-1, m.begun[key])
			}
		}
	}
	return nil
}

func (m *Model) String() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return fmt.Sprintf("%d records of %d keys, %d feeds", len(m.records), len(m.keys), len(m.feeds))
}
