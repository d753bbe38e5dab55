package admin

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strconv"
)

// CreateRequest is a request to create a stream.
type CreateRequest struct {
	// Idempotency key of up to 128 bytes. Without it, a retry succeeds only if the stream has the same settings.
	RequestID string `json:"request_id,omitempty"`
	// Settings of the new stream.
	Spec StreamSpec `json:"spec"`
}

// DeleteRequest is the optional body of a stream deletion.
type DeleteRequest struct {
	// Precondition for the deletion.
	If StreamCondition `json:"if,omitzero"`
}

// StreamList is one page of streams, ordered by tenant, namespace and name unless the request specifies a sort.
type StreamList struct {
	// Streams visible to the caller.
	Streams []Stream `json:"streams"`
	// Value of the "after" parameter for the next page. Unset on the last page.
	Next string `json:"next,omitempty"`
}

// maxPageEntries is the default and maximum number of streams or caches in one page of a list.
const maxPageEntries = 1000

// maxRequestIDBytes limits a request ID, because the catalog stores it. A request with a longer ID is rejected.
const maxRequestIDBytes = 128

const namespaceDefault = "default"

// pathName returns the catalog name of the stream or cache in the request path.
func pathName(r *http.Request) (Name, error) {
	n, err := pathEntry(r)
	if err == nil && n.IsCache() && r.PathValue("cache") == "" {
		return Name{}, invalidRequest("%v", n.CatalogName().Validate())
	}
	return n, err
}

// pathEntry is like pathName, but also accepts a cache's catalog name ("cache~NAME") as the stream, for backup routes.
func pathEntry(r *http.Request) (Name, error) {
	n := Name{Tenant: r.PathValue("tenant"), Namespace: r.PathValue("namespace"), Stream: r.PathValue("stream")}
	if cache := r.PathValue("cache"); cache != "" {
		n = CacheName{Tenant: n.Tenant, Namespace: n.Namespace, Cache: cache}.EntryName()
	}
	if err := n.CatalogName().ValidateEntry(); err != nil {
		return Name{}, invalidRequest("%v", err)
	}
	return n, nil
}

func (s *Server) createStream(w http.ResponseWriter, r *http.Request, p Principal) error {
	var req CreateRequest
	if err := readJSON(r, &req); err != nil {
		return err
	}
	if req.Spec.IsCache() {
		return invalidRequest("stream %q: must not contain '~'", req.Spec.Stream)
	}
	return s.createEntry(w, r, p, req)
}

func (s *Server) createEntry(w http.ResponseWriter, r *http.Request, p Principal, req CreateRequest) error {
	if req.Spec.Namespace == "" {
		req.Spec.Namespace = namespaceDefault // set the default first, so that permissions are checked on the final name
	}
	name, line := req.Spec.Name, auditOf(r.Context())
	if line.Object = name.String(); name.IsCache() {
		line.Object = name.CacheName().String()
	}
	if err := name.CatalogName().ValidateEntry(); err != nil {
		return invalidRequest("%v", err)
	}
	if err := requireManage(r.Context(), p, name); err != nil {
		return err
	}
	if err := requireStorage(r.Context(), p, name); err != nil {
		return err
	}
	if req.Spec.Owner != (Owner{}) {
		if err := requireSetOwner(r.Context(), p); err != nil {
			return err
		}
	}
	if len(req.RequestID) > maxRequestIDBytes {
		return invalidRequest("request_id is longer than %d bytes", maxRequestIDBytes)
	}
	st, created, err := s.cfg.Streams.CreateStream(r.Context(), req.Spec, req.RequestID)
	if err != nil {
		return err
	}
	line.Settings.Add("created", created)
	line.Settings.Add("incarnation", st.Incarnation)
	status := http.StatusOK
	if created {
		status = http.StatusCreated
	}
	location := streamPath(name)
	if name.IsCache() {
		location = cachePath(name.CacheName())
	}
	w.Header().Set("Location", location)
	writeEntry(w, status, st)
	return nil
}

func (s *Server) listStreams(w http.ResponseWriter, r *http.Request, p Principal) error {
	page, err := s.listEntries(r, p, false)
	if err == nil {
		writeJSON(w, http.StatusOK, page)
	}
	return err
}

// listEntries returns one page of the streams that the caller may view, or of the caches if the caches flag is set.
func (s *Server) listEntries(r *http.Request, p Principal, caches bool) (StreamList, error) {
	q := r.URL.Query()
	limit, err := parseLimit(q, maxPageEntries)
	if err != nil {
		return StreamList{}, err
	}
	query, err := parseListQuery(q, caches)
	if err != nil {
		return StreamList{}, err
	}
	if pager, ok := s.cfg.Streams.(streamPager); ok {
		return listWithPager(r.Context(), p, pager, &query, limit)
	}
	all, err := s.cfg.Streams.Streams(r.Context())
	if err != nil {
		return StreamList{}, err
	}
	return pageOf(r.Context(), p, all, &query, limit)
}

func (s *Server) getStream(w http.ResponseWriter, r *http.Request, p Principal) error {
	name, err := pathName(r)
	if err != nil {
		return err
	}
	granted, err := mayRead(r.Context(), p, name)
	if err != nil {
		return err
	}
	if !granted {
		return forbidden("stream.read or stream.manage", name)
	}
	st, err := s.cfg.Streams.Stream(r.Context(), name)
	if err != nil {
		return err
	}
	writeEntry(w, http.StatusOK, st)
	return nil
}

func (s *Server) updateStream(w http.ResponseWriter, r *http.Request, p Principal) error {
	name, err := pathName(r)
	if err != nil {
		return err
	}
	if err := requireManage(r.Context(), p, name); err != nil {
		return err
	}
	change, err := readChange(r, name)
	if err != nil {
		return err
	}
	if change.Owner != nil {
		if err := requireSetOwner(r.Context(), p); err != nil {
			return err
		}
	}
	before, err := s.cfg.Streams.Stream(r.Context(), name)
	// Continue after an error, because this broker's catalog may be stale and the update can still succeed. The
	// placeholder has one shard of unknown size, so discardWarnings assumes that records are affected.
	if err != nil {
		before = Stream{Shards: []Shard{{}}}
	}
	st, err := s.cfg.Streams.UpdateStream(r.Context(), name, change)
	if err != nil {
		return err
	}
	st.Warnings = slices.Concat(st.Warnings, discardWarnings(&before, &st), growthWarnings(&before, &st))
	writeEntry(w, http.StatusOK, st)
	return nil
}

func (s *Server) deleteStream(w http.ResponseWriter, r *http.Request, p Principal) error {
	name, err := pathName(r)
	if err != nil {
		return err
	}
	if err := requireDelete(r.Context(), p, name); err != nil {
		return err
	}
	var req DeleteRequest
	if r.ContentLength != 0 {
		if err := readJSON(r, &req); err != nil {
			return err
		}
	}
	if err := s.cfg.Streams.DeleteStreamIf(r.Context(), name, req.If); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// parseLimit parses the limit parameter. maxLimit is both its default and its cap.
func parseLimit(q url.Values, maxLimit int) (int, error) {
	text := q.Get("limit")
	if text == "" {
		return maxLimit, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		return 0, invalidRequest("limit %q: want a number from 1 to %d", text, maxLimit)
	}
	return min(n, maxLimit), nil
}

// compareNames defines the order of lists. Paging compares names, so it works even if the "after" stream was deleted.
func compareNames(a, b Name) int {
	return cmp.Or(cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Stream, b.Stream))
}
