package httpapi

import (
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"felix.dev/felix/broker/internal/base/eventzip"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/wire"
)

const (
	streamPath = "/v1/streams/{tenant}/{namespace}/{stream}"
	cachePath  = "/v1/caches/{tenant}/{namespace}/{cache}"
	// transferTimeout is how long a client has to send a request or read a response. It does not limit event streams.
	transferTimeout = time.Minute
)

type handler struct {
	svc          *service.Service
	keepAlive    time.Duration // time between keep-alive comments on an idle event stream
	writeTimeout time.Duration // time limit of one write to a subscriber
	pacer        RedialPacer
	blocks       *eventzip.Cache // the compressed events that responses share
	surveys      *surveyQueues
}

// operation is one method of a path in docs/reference/http-api.openapi.yaml.
type operation struct {
	serve  func(*handler, http.ResponseWriter, *http.Request, url.Values) error
	params []string
}

var routes = map[string]map[string]operation{
	streamPath + "/records": {
		http.MethodPost: {(*handler).publish, []string{"key", "shards", "format", "tombstone"}},
		http.MethodGet:  {(*handler).readPage, selectionParams("limit", tokenParam)},
	},
	streamPath + "/shards": {
		http.MethodGet: {(*handler).shards, nil},
	},
	streamPath + "/read-token": {
		http.MethodPost: {(*handler).readToken, []string{"ttl"}},
	},
	streamPath + "/events": {
		http.MethodGet: {(*handler).events, selectionParams("format", latestParam, intervalParam, retentionParam, lastEventIDParam, tokenParam)},
	},
	streamPath + "/value": {
		http.MethodGet: {(*handler).streamValue, []string{"key", "key_base64", "format", tokenParam}},
	},
	cachePath + "/value": {
		http.MethodGet:    {(*handler).getValue, []string{"key", tokenParam}},
		http.MethodPut:    {(*handler).putValue, []string{"key", "ttl"}},
		http.MethodDelete: {(*handler).deleteValue, []string{"key"}},
	},
	cachePath + "/events": {
		http.MethodGet: {(*handler).watch, []string{"key", "prefix", "snapshot", lastEventIDParam, tokenParam}},
	},
}

// NewHandler returns the API's routes, without CORS. The routes set their own deadlines. An idle event stream receives
// a comment at the keepAlive interval, or every 10 s if that is shorter.
func NewHandler(svc *service.Service, keepAlive time.Duration, pacer RedialPacer) http.Handler {
	h, mux := &handler{svc, keepAlive, svc.Egress.SlowConsumerTimeout(), pacer, eventzip.NewCache(svc.Memory), new(surveyQueues)}, http.NewServeMux()
	for path, methods := range routes {
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			if err := h.dispatch(w, r, methods); err != nil {
				if svc.CutOff() && classify(err).Retry != wire.RetryFatal {
					w.Header().Set("Connection", "close") // lets the client's next attempt reach another broker
				}
				WriteError(w, err)
			}
		})
	}
	mux.HandleFunc(socketPath, func(w http.ResponseWriter, r *http.Request) {
		if err := h.upgrade(w, r, mux); err != nil {
			WriteError(w, err)
		}
	})
	mux.HandleFunc("GET "+scriptPath, serveScript)
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		e := newError(wire.CodeNotFound, "", "unknown path; use %s/records, /events or /value, or %s/value or /events", streamPath, cachePath)
		e.Retry = wire.RetryFatal
		WriteError(w, e)
	})
	return mux
}

func (h *handler) dispatch(w http.ResponseWriter, r *http.Request, methods map[string]operation) error {
	w.Header().Set("Cache-Control", "no-store, no-transform")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	op, ok := methods[r.Method]
	if !ok {
		w.Header().Set("Allow", strings.Join(slices.Sorted(maps.Keys(methods)), ", "))
		return newError(wire.CodeInvalidRequest, reasonMethod, "method %.16s is not allowed for this path", r.Method)
	}
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return invalid("query: %v", err)
	}
	for name, values := range query {
		if !slices.Contains(op.params, name) {
			if r.PathValue("cache") != "" && (name == latestParam || name == intervalParam) {
				return invalid("%s applies only to streams; watch a cache with snapshot=true instead", name)
			}
			return invalid("unknown query parameter %.32q; supported: %s", name, strings.Join(op.params, ", "))
		}
		if len(values) > 1 && !op.repeatable(name) {
			return invalid("query parameter %s is repeated", name)
		}
	}
	return op.serve(h, w, r, query)
}

// intParam returns an integer query parameter, or fallback if it is absent. It rejects a value outside [low, high].
func intParam(query url.Values, name string, fallback, low, high int) (int, error) {
	if !query.Has(name) {
		return fallback, nil
	}
	n, err := strconv.Atoi(query.Get(name))
	if err != nil || n < low || n > high {
		return 0, invalid("%s %.32q: must be an integer from %d to %d", name, query.Get(name), low, high)
	}
	return n, nil
}
