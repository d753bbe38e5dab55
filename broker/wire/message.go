package wire

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"unicode/utf8"
)

// Message is a JSON message. It is implemented by pointers to the structs of this package.
//
// When a message is decoded, a field without omitempty or omitzero is required, and null counts as absent. Among
// optional fields, only pointers and slices tagged omitzero distinguish absent from zero. A field tagged
// wire:"nullable" is always encoded and may be null.
type Message interface {
	// MessageType returns the value of the "type" field.
	MessageType() string
}

// Unknown is a message of a type that this package does not implement. The receiver should respond with the result of
// UnsupportedFor. The stream remains usable.
type Unknown struct {
	Type      string  `json:"-"`
	RequestID *uint64 `json:"request_id,omitempty"` // nil unless the message had a numeric request_id
}

// MessageType returns the type as received.
func (m *Unknown) MessageType() string { return m.Type }

type messageKind struct {
	new    func() Message
	fields objectShape
}

// objectShape lists the requirements that a JSON object must meet before it is decoded.
type objectShape struct {
	required []string // JSON names of the required fields
	lists    []listShape
}

// listShape describes a field that is an array of objects.
type listShape struct {
	name    []byte
	element objectShape
}

// messageKinds is keyed by the value of the "type" field. It is written only during package initialization.
var messageKinds = map[string]messageKind{}

var _ = register(
	func() Message { return new(Auth) },
	func() Message { return new(OK) },
	func() Message { return new(AuthOK) },
	func() Message { return new(ErrorMsg) },
	func() Message { return new(Unsupported) },
	func() Message { return new(Extension) },
	func() Message { return new(PublishJSON) },
	func() Message { return new(PublishBatchJSON) },
	func() Message { return new(PublishOK) },
	func() Message { return new(PublishError) },
	func() Message { return new(PinShards) },
	func() Message { return new(PublishWidth) },
	func() Message { return new(PublisherEpoch) },
	func() Message { return new(ShardsChanged) },
	func() Message { return new(ProducerInit) },
	func() Message { return new(ProducerInitOK) },
	func() Message { return new(PublishIdempotent) },
	func() Message { return new(PublishRefused) },
	func() Message { return new(Subscribe) },
	func() Message { return new(Subscribed) },
	func() Message { return new(SubscribeCursorError) },
	func() Message { return new(EventStreamHello) },
	func() Message { return new(EventJSON) },
	func() Message { return new(EventBatchJSON) },
	func() Message { return new(SubscriptionLagged) },
	func() Message { return new(ShardMoved) },
	func() Message { return new(StreamDeleted) },
	func() Message { return new(NotLeader) },
	func() Message { return new(Topology) },
	func() Message { return new(TopologyView) },
	func() Message { return new(StreamShards) },
	func() Message { return new(StreamShardsView) },
	func() Message { return new(ShardOwners) },
	func() Message { return new(ShardOwnersView) },
)

// register adds message types. Call it from a package-level variable declaration.
func register(constructors ...func() Message) struct{} { //nolint:unparam // the result allows a call at package level
	for _, n := range constructors {
		messageKinds[n().MessageType()] = messageKind{new: n, fields: shapeOf(reflect.TypeOf(n()).Elem())}
	}
	return struct{}{}
}

// NewMessage returns an empty message whose "type" field is messageType, or nil if the type is unknown.
func NewMessage(messageType string) Message {
	if kind, ok := messageKinds[messageType]; ok {
		return kind.new()
	}
	return nil
}

func shapeOf(t reflect.Type) objectShape {
	var s objectShape
	for f := range t.Fields() {
		name, opts, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.Anonymous && name == "" {
			embedded := shapeOf(f.Type)
			s.required, s.lists = append(s.required, embedded.required...), append(s.lists, embedded.lists...)
			continue
		}
		if opts == "" && f.Tag.Get("wire") != "nullable" {
			s.required = append(s.required, name)
		}
		if f.Type.Kind() == reflect.Slice && f.Type.Elem().Kind() == reflect.Struct {
			s.lists = append(s.lists, listShape{name: []byte(name), element: shapeOf(f.Type.Elem())})
		}
	}
	return s
}

// DecodeMessage decodes the payload of a frame without flags. For an unimplemented type it returns an *Unknown and no
// error. It returns a *DecodeError unless the payload is one UTF-8 JSON object with all required fields. The result
// does not alias payload.
func DecodeMessage(payload []byte) (Message, error) {
	if !utf8.Valid(payload) {
		return nil, malformed("message", "not UTF-8")
	}
	if !json.Valid(payload) {
		return nil, malformed("message", "not one JSON value")
	}
	var typ string
	var hasType bool
	var requestID []byte
	isObject := scanObject(payload, func(key, value []byte) {
		switch name, _ := stringContent(key); string(name) {
		case "type":
			typ, hasType = unquote(value)
		case "request_id":
			requestID = value
		}
	})
	if !isObject || !hasType {
		return nil, malformed("message", "not an object with a type")
	}
	kind, ok := messageKinds[typ]
	if !ok {
		m := &Unknown{Type: typ}
		if id := new(uint64); json.Unmarshal(requestID, id) == nil && string(requestID) != "null" {
			m.RequestID = id
		}
		return m, nil
	}
	if err := kind.fields.check(payload); err != nil {
		return nil, decodeErr("message "+typ, err)
	}
	m := kind.new()
	if err := json.Unmarshal(payload, m); err != nil {
		// Truncate the error, because it may quote the invalid input, which can be as large as the frame.
		return nil, malformed("message "+typ, truncateUTF8(err.Error(), 200))
	}
	return m, nil
}

// check returns an error if a required field is absent or null. Checking before decoding prevents a small frame with
// thousands of empty objects from allocating thousands of structs.
func (s objectShape) check(object []byte) error {
	var found uint64 // bit i is set if required[i] is present
	var listErr error
	isObject := scanObject(object, func(key, value []byte) {
		if listErr != nil || string(value) == "null" {
			return
		}
		name, _ := stringContent(key)
		for i, r := range s.required {
			if string(name) == r {
				found |= 1 << i
			}
		}
		for _, l := range s.lists {
			// Ignore case, because encoding/json does too when it decodes the list.
			if listErr == nil && bytes.EqualFold(name, l.name) {
				listErr = scanArray(value, l.element.check)
			}
		}
	})
	if !isObject {
		return fmt.Errorf("%w: not an object", ErrMalformed)
	}
	for i, r := range s.required {
		if found&(1<<i) == 0 {
			return fmt.Errorf("%w: no %s", ErrMalformed, r)
		}
	}
	return listErr
}

// defaulter is implemented by messages with nil slices that must be encoded as empty instead of null.
type defaulter interface{ withDefaults() Message }

// AppendMessage appends a complete frame. The type is encoded first, followed by the fields in struct order.
func AppendMessage(dst []byte, m Message) []byte {
	var v any = m
	if d, ok := m.(defaulter); ok {
		v = d.withDefaults()
	}
	fields, err := json.Marshal(v)
	if err != nil || len(fields) < 2 || fields[0] != '{' {
		// Only a Message implemented outside this package can fail to encode.
		panic("wire: invariant: a message encodes as an object: " + m.MessageType())
	}
	typ, err := json.Marshal(m.MessageType())
	if err != nil {
		panic("wire: invariant: a string encodes: " + m.MessageType())
	}
	n := len(`{"type":`) + len(typ) + len(fields) - 1
	if len(fields) > 2 {
		n++ // the comma between "type" and the other fields
	}
	dst = AppendHeader(dst, 0, n)
	dst = append(dst, `{"type":`...)
	dst = append(dst, typ...)
	if len(fields) > 2 {
		dst = append(dst, ',')
	}
	return append(dst, fields[1:]...)
}
