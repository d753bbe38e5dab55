package kafka

import (
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// populate sets every string, and gives every array two elements and every structure a tagged field.
func populate(v reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		v.SetString("text")
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		populate(v.Elem())
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		populate(v.Index(0))
		populate(v.Index(1))
	case reflect.Struct:
		if tags, ok := reflect.TypeAssert[*kmsg.Tags](v.Addr()); ok {
			tags.Set(99, []byte("tag"))
			return
		}
		for _, field := range v.Fields() {
			populate(field)
		}
	default:
	}
}

// FuzzAdminLayout checks that the layouts accept every served version, and that package kmsg decodes what they accept.
func FuzzAdminLayout(f *testing.F) {
	for key, layout := range adminLayouts {
		full, a := key.Request(), apis[key.Int16()]
		populate(reflect.ValueOf(full).Elem())
		for version := a.minVersion; version <= a.maxVersion; version++ {
			for _, req := range []kmsg.Request{key.Request(), full} {
				req.SetVersion(version)
				r := newLayoutReader(req, req.AppendTo(nil), 100)
				layout(&r)
				if err := r.finish(req.Key()); err != nil || len(r.Src) > 0 {
					f.Errorf("read version %d of %s: got error %v and %d unread bytes, want neither", version, key.Name(), err, len(r.Src))
				}
			}
			f.Add(key.Int16(), version, full.AppendTo(nil))
		}
	}
	f.Fuzz(func(t *testing.T, key, version int16, body []byte) {
		if adminLayouts[kmsg.Key(key)] == nil || version < apis[key].minVersion || version > apis[key].maxVersion {
			return
		}
		req := kmsg.RequestForKey(key)
		req.SetVersion(version)
		if _, _, err := decodingCost(req, body, maxRequestBytes); err == nil && req.ReadFrom(body) != nil {
			t.Fatal("the layout is accepted, but cannot be decoded")
		}
	})
}
