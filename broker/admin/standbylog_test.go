package admin

import (
	"context"
	"net/url"
	"testing"
)

func (echoBackups) AwaitLog(ctx context.Context, _ ShardRef)                { <-ctx.Done() }
func (echoBackups) ReadBounds(context.Context, ShardRef) (LogBounds, error) { return LogBounds{}, nil }
func (echoBackups) FollowLog(context.Context, ShardRef, LogBounds) error    { return nil }

func FuzzShardQuery(f *testing.F) {
	f.Add("incarnation=i&epoch=1&wait_for=2&wait_ms=3&max_bytes=4&point=5&cleaned=6&purged=7")
	f.Add("wait_ms=18446744073709551615&max_bytes=18446744073709551615")
	f.Fuzz(func(t *testing.T, text string) {
		var want, got ShardRef
		if q, _ := url.ParseQuery(text); want.parseQuery(q) != nil {
			return
		}
		if err := got.parseQuery(want.query()); err != nil || got != want || uint(got.MaxBytes) > maxPageBytes || got.Wait > maxLogWait {
			t.Errorf("round trip of %q: got %+v and %v, want %+v within the limits", text, got, err, want)
		}
	})
}
