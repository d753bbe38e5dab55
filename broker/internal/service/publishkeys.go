package service

import (
	"crypto/sha256"
	"encoding/binary"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// publishKeys returns the only keys that the session may publish to a stream. It returns nil if the session has no
// grant by key, or also has a grant on the whole stream.
func (s *Session) publishKeys(t *wire.Target) auth.RecordKeys {
	keys := s.principal.GrantedKeys(auth.StreamPublish, authStream(t))
	if keys == nil || s.principal.AllowsStream(auth.StreamPublish, t.Tenant, t.Namespace, t.Name) {
		return nil
	}
	return keys
}

// AuthorizePublish returns an error unless the session may publish at least one key to a stream. Admit checks the keys.
func (s *Session) AuthorizePublish(t wire.Target) *stream.Error {
	if s.publishKeys(&t) != nil {
		return s.joinTenant()
	}
	_, e := s.Authorize(auth.StreamPublish, t)
	return e
}

// scopeID derives the message ID that a shard remembers for the holder of a grant by key. A shard has one set of IDs for
// all keys, so the holder could otherwise suppress another key's record by using its ID first.
func scopeID(key, id []byte) []byte {
	scoped := binary.AppendUvarint([]byte("felix key grant\x00"), uint64(len(key)))
	sum := sha256.Sum256(append(append(scoped, key...), id...))
	return sum[:]
}

// checkKeys rejects a batch unless all its records have granted keys. It checks the keys that will be stored, not the
// routing key, so it must follow prepareMetadata.
func checkKeys(granted auth.RecordKeys, r wire.Records, name stream.Name) *stream.Error {
	attributes := r.Meta.Reader(0)
	for i := range r.Count {
		switch a := attributes.Next(); {
		case !a.Keyed:
			return Errorf(wire.CodeForbidden, "%s on %s is granted only for some keys, and record %d would be stored without a key; nothing was written",
				auth.StreamPublish, name, i)
		case !granted.Contains(a.Key):
			return Errorf(wire.CodeForbidden, "%s on key %.64q of %s is not granted; the token grants only %s; nothing was written",
				auth.StreamPublish, a.Key, name, granted)
		}
	}
	return nil
}
