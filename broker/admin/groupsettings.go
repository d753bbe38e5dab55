package admin

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"felix.dev/felix/broker/auth"
)

// GroupManager configures single consumer groups and lists their dead letters.
type GroupManager interface {
	GroupSettings(ctx context.Context, name Name, group string) (GroupSettings, error)
	ApplyGroup(ctx context.Context, name Name, group string, cfg GroupConfig) (GroupSettings, error)
	UpdateGroup(ctx context.Context, name Name, group string, cfg GroupConfig) (GroupSettings, error)
	DeadLetters(ctx context.Context, name Name, group string, query DeadLetterQuery) (DeadLetterList, error)
}

// GroupPolicy is the retry policy of a consumer group. In a request, a zero field is unset.
type GroupPolicy struct {
	// MaxAttempts is the number of failed attempts after which a record becomes a dead letter.
	MaxAttempts uint32 `json:"max_attempts,omitempty"`
	// Backoff is the delay after the first failure. It doubles with each failure, up to MaxBackoff.
	Backoff    Duration `json:"backoff,omitempty"`
	MaxBackoff Duration `json:"max_backoff,omitempty"`
	// Visibility is the length of a claim.
	Visibility Duration `json:"visibility,omitempty"`
}

// GroupConfig is the requested settings of a consumer group.
type GroupConfig struct {
	GroupPolicy
	Ordered *bool `json:"ordered,omitempty"`
	// Start is where a new group begins: "earliest", the default, or "latest". An existing group does not move.
	Start string `json:"start,omitempty"`
}

// GroupSettings is the settings in effect for a consumer group, including defaults.
type GroupSettings struct {
	GroupPolicy
	Ordered bool `json:"ordered"`
	// Created reports whether the request created the group.
	Created bool `json:"created,omitempty"`
}

// DeadLetterQuery selects a page of one shard's dead letters.
type DeadLetterQuery struct {
	Shard uint32
	// From is the lowest offset to list.
	From uint64
	// Limit is the size of the page. It defaults to 100 and is capped at 1,000.
	Limit uint32
	// Records includes the records, which limits a page to about 4 MiB. It requires the permission stream.subscribe.
	Records bool
}

// DeadLetterList is a page of dead letters in offset order.
type DeadLetterList struct {
	DeadLetters []DeadLetter `json:"dead_letters"`
	// Next is DeadLetterQuery.From for the next page, or nil on the last page.
	Next *uint64 `json:"next,omitempty"`
}

// DeadLetter describes a record that a consumer group gave up on.
type DeadLetter struct {
	Offset   uint64    `json:"offset"`
	Reason   string    `json:"reason,omitempty"`
	Attempts uint32    `json:"attempts,omitempty"`
	Time     time.Time `json:"time,omitzero"`
	// Stored reports whether the group has a copy of the record, which outlasts retention.
	Stored bool `json:"stored"`
	// Record is nil unless DeadLetterQuery.Records is set and the record is still available.
	Record *DeadLetterRecord `json:"record,omitempty"`
}

// DeadLetterRecord is the content of a dead letter.
type DeadLetterRecord struct {
	// Time is when the record was appended.
	Time    time.Time      `json:"time,omitzero"`
	Key     []byte         `json:"key_base64,omitzero"`
	Headers []RecordHeader `json:"headers,omitempty"`
	Payload []byte         `json:"payload_base64,omitempty"`
	// Null reports that a Kafka producer sent a null value.
	Null bool `json:"null,omitempty"`
	// ProducerTime is the time that a Kafka producer gave the record, in Unix milliseconds.
	ProducerTime *int64 `json:"producer_time_ms,omitempty"`
}

// RecordHeader is a header of a record.
type RecordHeader struct {
	Name  string `json:"name"`
	Value []byte `json:"value_base64,omitempty"`
	// Null reports that a Kafka producer sent a null value.
	Null bool `json:"null,omitempty"`
}

func (s *Server) groupRoutes(mux router) {
	const path = "/v1/streams/{tenant}/{namespace}/{stream}/groups/{group}"
	configure := func(apply func(GroupManager, context.Context, Name, string, GroupConfig) (GroupSettings, error)) handler {
		return s.groupHandler(func(r *http.Request, _ Principal, name Name, group string) (any, error) {
			var cfg GroupConfig
			if err := readJSON(r, &cfg); err != nil {
				return nil, err
			}
			return apply(s.cfg.GroupManager, r.Context(), name, group, cfg)
		})
	}
	mux.Handle(path, s.byMethod(map[string]handler{
		http.MethodGet: s.groupHandler(func(r *http.Request, _ Principal, name Name, group string) (any, error) {
			return s.cfg.GroupManager.GroupSettings(r.Context(), name, group)
		}),
		http.MethodPut:   configure(GroupManager.ApplyGroup),
		http.MethodPatch: configure(GroupManager.UpdateGroup),
	}))
	mux.Handle(path+"/dead-letters", s.byMethod(map[string]handler{http.MethodGet: s.groupHandler(s.listDeadLetters)}))
}

func (s *Server) groupHandler(serve func(r *http.Request, p Principal, name Name, group string) (any, error)) handler {
	return s.authenticated(func(w http.ResponseWriter, r *http.Request, p Principal) error {
		name, err := pathName(r)
		if err != nil {
			return err
		}
		if err := requireManage(r.Context(), p, name); err != nil {
			return err
		}
		if s.cfg.GroupManager == nil {
			return invalidRequest("a relay does not manage consumer groups; send the request to a broker")
		}
		response, err := serve(r, p, name, r.PathValue("group"))
		if err == nil {
			writeJSON(w, http.StatusOK, response)
		}
		return err
	})
}

func (s *Server) listDeadLetters(r *http.Request, p Principal, name Name, group string) (_ any, err error) {
	number := func(parameter string, bits int) uint64 {
		text := r.URL.Query().Get(parameter)
		n, parseErr := strconv.ParseUint(text, 10, bits)
		if text != "" && parseErr != nil {
			err = invalidRequest("%s must be an unsigned %d-bit integer, got %.32q", parameter, bits, text)
		}
		return n
	}
	query := DeadLetterQuery{Shard: uint32(number("shard", 32)), From: number("from", 64), Limit: uint32(number("limit", 32))}
	if err != nil {
		return nil, err
	}
	if text := r.URL.Query().Get("records"); text != "" {
		if query.Records, err = strconv.ParseBool(text); err != nil {
			return nil, invalidRequest("records must be true or false, got %.32q", text)
		}
	}
	if query.Records {
		// The copies outlast retention, so stream.read is not sufficient. A backup of them needs the same permission.
		if err := requireAll(r.Context(), p, name, auth.StreamSubscribe); err != nil {
			return nil, err
		}
	}
	return s.cfg.GroupManager.DeadLetters(r.Context(), name, group, query)
}

func consumerGroupPath(name Name, group string) string {
	// Escape dots too, because "." and ".." are valid group names.
	return streamPath(name) + "/groups/" + strings.ReplaceAll(url.PathEscape(group), ".", "%2E")
}

// GroupSettings returns the settings of a consumer group.
func (c *Client) GroupSettings(ctx context.Context, name Name, group string) (settings GroupSettings, err error) {
	_, err = c.do(ctx, http.MethodGet, consumerGroupPath(name, group), nil, nil, &settings)
	return settings, err
}

// ApplyGroup creates a consumer group or replaces its settings. Unset fields return to their defaults.
func (c *Client) ApplyGroup(ctx context.Context, name Name, group string, cfg GroupConfig) (settings GroupSettings, err error) {
	_, err = c.do(ctx, http.MethodPut, consumerGroupPath(name, group), nil, cfg, &settings)
	return settings, err
}

// UpdateGroup changes the settings that cfg sets. It fails with CodeNotFound if the group does not exist.
func (c *Client) UpdateGroup(ctx context.Context, name Name, group string, cfg GroupConfig) (settings GroupSettings, err error) {
	_, err = c.do(ctx, http.MethodPatch, consumerGroupPath(name, group), nil, cfg, &settings)
	return settings, err
}

// DeadLetters returns a page of one shard's dead letters.
func (c *Client) DeadLetters(ctx context.Context, name Name, group string, query DeadLetterQuery) (list DeadLetterList, err error) {
	q := url.Values{"records": {strconv.FormatBool(query.Records)}}
	for parameter, n := range map[string]uint64{"shard": uint64(query.Shard), "from": query.From, "limit": uint64(query.Limit)} {
		q.Set(parameter, strconv.FormatUint(n, 10))
	}
	_, err = c.do(ctx, http.MethodGet, consumerGroupPath(name, group)+"/dead-letters", q, nil, &list)
	return list, err
}
