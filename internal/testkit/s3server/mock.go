package s3server

import (
	"bytes"
	"encoding/xml"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// mockPageSize is small, so that listings have several pages.
const mockPageSize = 2

// Mock is an in-memory bucket that does not check signatures. It takes the time from each request and closes every
// connection, so a client in simulated time can use a Mock that was started outside the simulation.
type Mock struct {
	mu        sync.Mutex
	objects   map[string]*mockObject
	writeOnce bool
	fault     func(*http.Request) *Fault
}

type mockObject struct {
	Key          string
	Size         int
	LastModified time.Time
	StorageClass string

	data       []byte
	unreadable bool
}

// Fault is an S3 error response.
type Fault struct {
	XMLName       xml.Name `xml:"Error"`
	Status        int      `xml:"-"`
	Code, Message string
	Region        string `xml:"-"`
}

// NewMock returns an empty bucket without a listener.
func NewMock() *Mock { return &Mock{objects: make(map[string]*mockObject)} }

// Clone returns a new Mock with copies of the objects.
func (m *Mock) Clone() *Mock {
	m.mu.Lock()
	defer m.mu.Unlock()
	clone := NewMock()
	for key, o := range m.objects {
		clone.objects[key] = new(*o)
	}
	return clone
}

// StartMock serves Bucket until the test ends, and calls Setenv.
func StartMock(t testing.TB) *Mock {
	t.Helper()
	m := NewMock()
	server := httptest.NewServer(m)
	server.Config.SetKeepAlivesEnabled(false)
	t.Cleanup(server.Close)
	Setenv(t, server.URL)
	return m
}

// RequestTime returns the client's time when it signed a request.
func RequestTime(r *http.Request) time.Time {
	at, _ := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date")) // an unsigned request has the zero time
	return at
}

// Fail makes the mock reject each request for which the callback returns a Fault. Calls of the callback are serialized.
func (m *Mock) Fail(fault func(*http.Request) *Fault) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fault = fault
}

// ForbidOverwrites makes the mock reject later writes to existing keys with AccessDenied.
func (m *Mock) ForbidOverwrites() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.writeOnce = true
}

// Archive moves the objects below a prefix to the GLACIER storage class. They stay readable only if thawed is set.
func (m *Mock) Archive(prefix string, thawed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for key, o := range m.objects {
		if strings.HasPrefix(key, prefix) {
			o.StorageClass, o.unreadable = "GLACIER", !thawed
		}
	}
}

func (m *Mock) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if f := m.serve(w, r, body); f != nil {
		w.Header().Set("X-Amz-Bucket-Region", f.Region)
		w.WriteHeader(f.Status)
		_ = xml.NewEncoder(w).Encode(f) // a write error reaches the client as a truncated response
	}
}

func (m *Mock) serve(w http.ResponseWriter, r *http.Request, body []byte) *Fault {
	if m.fault != nil {
		if f := m.fault(r); f != nil {
			return f
		}
	}
	key := strings.TrimPrefix(r.URL.Path, "/"+Bucket+"/")
	switch o := m.objects[key]; {
	case key == "":
		m.list(w, r)
	case r.Method == http.MethodPut && o != nil && m.writeOnce:
		return &Fault{Status: http.StatusForbidden, Code: "AccessDenied", Message: "The retention policy forbids overwrites"}
	case r.Method == http.MethodPut:
		m.objects[key] = &mockObject{Key: key, Size: len(body), LastModified: RequestTime(r), StorageClass: "STANDARD", data: body}
	case r.Method == http.MethodDelete:
		delete(m.objects, key)
		w.WriteHeader(http.StatusNoContent)
	case o == nil:
		return &Fault{Status: http.StatusNotFound, Code: "NoSuchKey"}
	case o.unreadable:
		return &Fault{Status: http.StatusForbidden, Code: "InvalidObjectState", Message: "The operation is not valid for the object's storage class"}
	default:
		http.ServeContent(w, r, "", o.LastModified, bytes.NewReader(o.data))
	}
	return nil
}

func (m *Mock) list(w http.ResponseWriter, r *http.Request) {
	var page struct {
		XMLName               xml.Name `xml:"ListBucketResult"`
		Contents              []*mockObject
		IsTruncated           bool
		NextContinuationToken string
	}
	q := r.URL.Query()
	for _, key := range slices.Sorted(maps.Keys(m.objects)) {
		if !strings.HasPrefix(key, q.Get("prefix")) || key <= max(q.Get("start-after"), q.Get("continuation-token")) {
			continue
		}
		if page.IsTruncated = len(page.Contents) == mockPageSize; page.IsTruncated {
			break
		}
		page.Contents, page.NextContinuationToken = append(page.Contents, m.objects[key]), key
	}
	_ = xml.NewEncoder(w).Encode(page) // a write error reaches the client as a truncated response
}
