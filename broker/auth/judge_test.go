package auth

import (
	"context"
	"errors"
	"testing"
	"time"
)

type allowAll struct{ until time.Time }

func (y allowAll) JudgeStream(_ context.Context, a Action, s Stream) (Decision, error) {
	return Decision{Allowed: a == StreamPublish && s.Tenant == "far", Until: y.until}, nil
}

func (y allowAll) JudgeStreams(_ context.Context, _ Action, all []Stream) ([]bool, error) {
	return make([]bool, len(all)), nil
}

func (y allowAll) JudgeCluster(_ context.Context, change bool) (Decision, error) {
	return Decision{Allowed: !change}, nil
}

func TestDecide(t *testing.T) {
	near, far := Stream{Tenant: "t1", Namespace: "default", Name: "s"}, Stream{Tenant: "far", Namespace: "default", Name: "s"}
	signed := NewPrincipal("a", "t1", []string{"stream.publish:*"})
	judged := NewJudged("b", "t1", "home", allowAll{epoch})
	for name, tc := range map[string]struct {
		p        *Principal
		s        Stream
		want     Decision
		judged   bool
		atHome   bool
		lookOver bool
	}{
		"signed, in its tenant":      {p: signed, s: near, want: Decision{Allowed: true}, atHome: true},
		"signed, in another":         {p: signed, s: far, atHome: true},
		"nobody":                     {p: nil, s: near},
		"judged, where it may":       {p: judged, s: far, want: Decision{Allowed: true, Until: epoch}, judged: true, lookOver: true},
		"judged, where it may not":   {p: judged, s: near, want: Decision{Until: epoch}, judged: true, lookOver: true},
		"judged, in its own":         {p: NewJudged("b", "far", "far", allowAll{}), s: far, want: Decision{Allowed: true}, judged: true, atHome: true, lookOver: true},
		"judged, of an unnamed home": {p: NewJudged("b", "far", "", allowAll{}), s: near, judged: true, lookOver: true},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := tc.p.Decide(t.Context(), StreamPublish, tc.s)
			if err != nil || got != tc.want || tc.p.Judged() != tc.judged || tc.p.AtHome() != tc.atHome {
				t.Errorf("got %+v, %v, judged %v, at home %v", got, err, tc.p.Judged(), tc.p.AtHome())
			}
			if d, err := tc.p.DecideCluster(t.Context(), false); err != nil || d.Allowed != tc.lookOver {
				t.Errorf("the cluster: %+v, %v", d, err)
			}
			if tc.p == judged && tc.p.AllowsStream(StreamPublish, "t1", "default", "s") {
				t.Error("something was granted without the judge")
			}
		})
	}
	if may, err := signed.DecideEach(t.Context(), StreamPublish, []Stream{far, near}); err != nil || may[0] || !may[1] {
		t.Errorf("got %v, %v", may, err)
	}
	if may, err := judged.DecideEach(t.Context(), StreamPublish, []Stream{far}); err != nil || may[0] {
		t.Errorf("got %v, %v", may, err)
	}
}

func TestUndecided(t *testing.T) {
	away := errors.New("away")
	err := error(&UndecidedError{What: "token", Err: away})
	if AsUndecided(errors.Join(errors.New("x"), err)) == nil || AsUndecided(away) != nil || !errors.Is(err, away) {
		t.Errorf("%v is not found", err)
	}
}
