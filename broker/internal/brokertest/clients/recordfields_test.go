package clients

import (
	"errors"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/fieldtest"
)

func TestRecordFieldsSurviveFailoverThroughForwardingAndARelay(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newHiddenCluster(t)
		c.create("s", "Quorum", 2)
		p := fieldtest.Producer{Stream: "s"}
		forwarded, relayed := extendAcrossFailover(t, c, 3*time.Millisecond, p.Extend)
		p.Extend(t, forwarded)
		for _, through := range []*client.Client{forwarded, relayed} {
			p.WantEnd(t, through, brokertest.Named("s").Tenant)
			for _, step := range []struct {
				epoch uint16
				batch int
				want  string
			}{{0, 10, "stale_epoch"}, {1, 11, "sequence_gap"}, {1, 0, "sequence_expired"}} {
				_, err := p.Send(through, step.epoch, step.batch, step.batch+1)
				if e, ok := errors.AsType[*client.RefusedError](err); !ok || e.Reason != step.want {
					t.Errorf("got %v, want %s", err, step.want)
				}
			}
		}
	})
}

func TestRecordFieldsSurviveRestartsAndDeadLettering(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, _, core := brokertest.StartCore(t)
		brokertest.CreateStream(t, core, admin.StreamSpec{Name: brokertest.Named("memory"), Durability: "Memory"})
		p, memory := fieldtest.Producer{Stream: "s"}, fieldtest.Producer{Stream: "memory"}
		memory.Extend(t, core.Client())
		memory.Extend(t, core.Client())
		for _, stop := range []func(){core.Stop, core.Kill, core.PowerOff} {
			p.Extend(t, core.Client())
			stop()
			core.Start()
		}
		c := core.Client()
		p.WantEnd(t, c, brokertest.Named("s").Tenant)
		p.Extend(t, c)

		g := c.Group(brokertest.StreamOf("s"), "g")
		for i, d := range brokertest.PollFor(t, g, 0, 1, 2) {
			if got := fieldtest.Describe(d.Payload, d.Metadata); got != fieldtest.Want(0, i) {
				t.Errorf("polled %s, want %s", got, fieldtest.Want(0, i))
			}
			testkit.Must(t, g.DeadLetter(ctx, d))
		}
		_, err := c.Trim(ctx, brokertest.StreamOf("s"), client.Trim{Before: 6})
		testkit.Must(t, err)
		count := 0
		for l, err := range g.ReadDeadLetters(ctx, 0, client.DeadLetterOptions{}) {
			testkit.Must(t, err)
			if got := fieldtest.Describe(l.Payload, l.Metadata); got != fieldtest.Want(0, count) {
				t.Errorf("the dead letter is %s, want %s", got, fieldtest.Want(0, count))
			}
			count++
		}
		if count != fieldtest.BatchRecords {
			t.Errorf("%d dead letters", count)
		}
		list, err := core.Admin().DeadLetters(ctx, brokertest.Named("s"), "g", admin.DeadLetterQuery{Records: true})
		testkit.Must(t, err)
		null, headers, plain := list.DeadLetters[0].Record, list.DeadLetters[1].Record, list.DeadLetters[2].Record
		if !null.Null || null.ProducerTime == nil || headers.Null || headers.Headers[0].Null || !headers.Headers[1].Null || plain.Null || plain.ProducerTime != nil {
			t.Errorf("the admin API returned %+v, %+v and %+v", null, headers, plain)
		}
	})
}

func TestRecordFieldsAndTheCompactPolicyRequireFinalization(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		core := brokertest.NewCluster(t).AddStandalone("core")
		brokertest.MarkBaseline(t, core)
		brokertest.CreateStream(t, core.Start(), admin.StreamSpec{Name: brokertest.Named("s")})
		p, compact := fieldtest.Producer{Stream: "s"}, admin.StreamChange{Retention: &admin.Retention{Compact: true}}
		_, err := p.Send(core.Client(), 1, 0, 1)
		if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != wire.CodeFeatureNotEnabled || !strings.Contains(e.Message, "felix cluster finalize") {
			t.Fatalf("got %v", err)
		}
		if _, err = core.Admin().UpdateStream(brokertest.Bounded(t), brokertest.Named("s"), compact); err == nil || !strings.Contains(err.Error(), "felix cluster finalize") {
			t.Fatalf("got %v", err)
		}
		_, err = core.Admin().Finalize(brokertest.Bounded(t), "")
		testkit.Must(t, err)
		p.Extend(t, core.Client())
		_, err = core.Admin().UpdateStream(brokertest.Bounded(t), brokertest.Named("s"), compact)
		testkit.Must(t, err)
		core.Kill()
		if s, err := core.Start().Admin().Stream(brokertest.Bounded(t), brokertest.Named("s")); err != nil || !s.Spec.Retention.Compact {
			t.Errorf("after a restart: %+v, %v", s.Spec, err)
		}
	})
}
