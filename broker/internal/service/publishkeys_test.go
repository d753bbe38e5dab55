package service

import (
	"testing"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

func TestKeyGrantChecksEveryRecordOfABatch(t *testing.T) {
	granted := auth.NewPrincipal("ann", "t", []string{"stream.publish:key:t/ns/s/ann"}).
		GrantedKeys(auth.StreamPublish, auth.Stream{Tenant: "t", Namespace: "ns", Name: "s"})
	ann, bob := wire.Attributes{Keyed: true, Key: []byte("ann")}, wire.Attributes{Keyed: true, Key: []byte("bob")}
	for name, c := range map[string]struct {
		last    wire.Attributes
		allowed bool
	}{"granted key": {ann, true}, "other key": {bob, false}, "no key": {wire.Attributes{}, false}} {
		records := wire.Records{Count: 3, Meta: wire.Metadata{}.Append(2, ann).Append(1, c.last)}
		if e := checkKeys(granted, records, stream.Name{}); (e == nil) != c.allowed {
			t.Errorf("%s in the last record: got %v", name, e)
		}
	}
}
