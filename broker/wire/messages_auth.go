package wire

import "encoding/json"

// Auth is the first frame of every stream that a client opens.
type Auth struct {
	TenantID         string     `json:"tenant_id"`
	Token            string     `json:"token"`
	ClientFlags      *Flags     `json:"client_flags,omitempty"`
	ClientFeatures   Features   `json:"client_features,omitempty"`
	ClientFeaturesHi FeaturesHi `json:"client_features_hi,omitempty"`
	// ProbeIntervalMS asks the broker to assign the connection a probe interval, preferably no shorter than this.
	ProbeIntervalMS uint32 `json:"probe_interval_ms,omitempty"`
	// Extensions names the extensions that the client offers, separated by spaces. See FeaturesHi.Resolve.
	Extensions string `json:"felix_dev_extensions,omitempty"`
}

// MessageType returns "auth".
func (*Auth) MessageType() string { return "auth" }

// Offer returns the capabilities that the client declared. If ClientFlags is nil, the result has BaseFlags and no
// features, regardless of ClientFeatures.
func (m *Auth) Offer() Offer {
	if m.ClientFlags == nil {
		return Offer{Flags: BaseFlags}
	}
	o := Offer{Negotiated: true, Flags: *m.ClientFlags, Features: m.ClientFeatures}
	if o.Features.Has(FeatureExtended) {
		o.FeaturesHi = m.ClientFeaturesHi
	}
	o.FeaturesHi = o.FeaturesHi.Resolve(m.Extensions)
	return o
}

// OK is the response to an Auth without ClientFlags, and to a CachePut without RequestID.
type OK struct{}

// MessageType returns "ok".
func (*OK) MessageType() string { return "ok" }

// AuthOK is the response to an Auth with ClientFlags. It advertises the broker's capabilities.
type AuthOK struct {
	ServerFlags      Flags      `json:"server_flags"`
	ServerFeatures   Features   `json:"server_features,omitempty"`
	ServerFeaturesHi FeaturesHi `json:"server_features_hi,omitempty"` // only bits that the client offered; requires FeatureExtended
	ListenerPorts    []uint16   `json:"listener_ports,omitempty"`
	PublishWindow    *uint32    `json:"publish_window,omitempty"`
	// ProbeIntervalMS responds to Auth.ProbeIntervalMS. The client must send a probe after this long without traffic.
	ProbeIntervalMS uint32 `json:"probe_interval_ms,omitempty"`
	// RedialSpreadMS accompanies ProbeIntervalMS on a broker with many subscribers. If the broker stops, they should
	// spread their dials over this time.
	RedialSpreadMS uint32 `json:"redial_spread_ms,omitempty"`
	// Extensions names those of Auth.Extensions that the broker serves.
	Extensions string `json:"felix_dev_extensions,omitempty"`
}

// MessageType returns "auth_ok".
func (*AuthOK) MessageType() string { return "auth_ok" }

// ErrorDetail contains an error's optional reason and retry delay.
type ErrorDetail struct {
	Reason       string `json:"reason,omitempty"`
	RetryAfterMS uint64 `json:"retry_after_ms,omitempty"`
}

// ErrorMsg reports a failure. Code, Retry and Detail are sent only to a client that offered FeatureErrorCodes.
type ErrorMsg struct {
	Message string       `json:"message"`
	Code    string       `json:"code,omitempty"`
	Retry   string       `json:"retry,omitempty"`
	Detail  *ErrorDetail `json:"detail,omitempty"`
}

// MessageType returns "error".
func (*ErrorMsg) MessageType() string { return "error" }

// Unsupported is the response to a request that the broker does not implement. The stream remains usable.
type Unsupported struct {
	RequestType string  `json:"request_type"`
	Extension   string  `json:"extension,omitempty"`
	RequestID   *uint64 `json:"request_id,omitempty"`
}

// MessageType returns "unsupported".
func (*Unsupported) MessageType() string { return "unsupported" }

// UnsupportedFor returns the response to an *Unknown, an *Extension or another unimplemented request. It truncates
// names, so that the response always fits in a frame.
func UnsupportedFor(m Message) *Unsupported {
	const maxName = 1024
	u := &Unsupported{RequestType: truncateUTF8(m.MessageType(), maxName)}
	switch m := m.(type) {
	case *Unknown:
		u.RequestID = m.RequestID
	case *Extension:
		u.Extension, u.RequestID = truncateUTF8(m.Name, maxName), m.RequestID
	}
	return u
}

// Extension is a named request outside the protocol. A broker that does not implement Name responds with Unsupported.
type Extension struct {
	Name      string          `json:"name"`
	RequestID *uint64         `json:"request_id,omitempty"`
	Body      json.RawMessage `json:"body,omitempty"`
}

// MessageType returns "extension".
func (*Extension) MessageType() string { return "extension" }

func (m *Extension) withDefaults() Message {
	c := *m
	if !json.Valid(c.Body) {
		c.Body = json.RawMessage("null")
	}
	return &c
}
