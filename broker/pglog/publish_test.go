package pglog

import (
	"errors"
	"testing"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

func TestRecordFieldsAreRejected(t *testing.T) {
	null := wire.RecordsOf(nil)
	null.Meta = null.Meta.Append(1, wire.Attributes{Null: true})
	for _, r := range []wire.Records{null, wire.RecordsOf(nil).WithSequencing(wire.RecordSequence)} {
		err := new(publisher).enqueue(&stream.Publish{Records: r})
		if e, ok := errors.AsType[*stream.Error](err); !ok || e.Code != wire.CodeFeatureNotEnabled {
			t.Errorf("got %v", err)
		}
	}
}
