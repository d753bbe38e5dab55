package sim

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/copy/mirror"
	"felix.dev/felix/internal/format/mirrorstatus"
	"felix.dev/felix/internal/testkit/simcluster"
)

type linkState string

const (
	linkUp    linkState = "up"
	linkLossy linkState = "lossy"
	linkDown  linkState = "down"
	// linkCongested holds back the imports of records, so that groups and settings overtake them.
	linkCongested linkState = "congested"
)

// fate is what the link does to a request.
type fate int

const (
	requestLost fate = iota
	responseLost
	requestLate  // it fails, and arrives up to maxLateness later
	responseLate // as if the process were paused
	delivered
)

const maxLateness = 15 * time.Second

var errLink = errors.New("the link failed")

// mirrorLink carries the requests of mirror processes and commands to random brokers of both sites.
type mirrorLink struct {
	late       *tasks
	transports map[*site]*http.Transport

	mu    sync.Mutex
	rand  *rand.Rand
	state linkState
	// slowStream is a stream whose records cross the link at slowLinkRate, or "".
	slowStream string
}

func (r *run) newTasks() *tasks {
	t := new(tasks)
	t.ctx, t.cancel = context.WithCancel(r.t.Context())
	r.t.Cleanup(t.stop)
	return t
}

func (m *mirrored) setLink(state linkState) {
	m.link.mu.Lock()
	defer m.link.mu.Unlock()
	if m.link.state != state {
		m.logf("the link is %s", state)
	}
	m.link.state = state
}

func (l *mirrorLink) is(state linkState) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state == state
}

// slowLinkRate is in bytes per second.
const slowLinkRate = 4 << 10

func (l *mirrorLink) slowDown(stream string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.slowStream = stream
}

func (l *mirrorLink) transferTime(req *http.Request, bytes int) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.slowStream == "" || !strings.Contains(req.URL.Path, "/"+l.slowStream+"/") {
		return 0
	}
	return time.Duration(bytes) * time.Second / slowLinkRate
}

func (l *mirrorLink) draw(to *site, interrupted bool) (_ fate, addr string, lateness time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := delivered
	if l.state == linkDown {
		f = requestLost
	} else if interrupted || l.state == linkLossy && l.rand.IntN(8) == 0 {
		f = fate(l.rand.IntN(int(delivered)))
	}
	return f, to.brokers[l.rand.IntN(len(to.brokers))].Config.Admin.Listen, time.Duration(l.rand.Int64N(int64(maxLateness)) >> l.rand.IntN(4))
}

// linkEnd is one process's transport to a site.
type linkEnd struct {
	*mirrorLink

	to    *site
	crash *crashPoint // nil if the process does not crash
}

// crashPoint ends a command at one of its mutating requests.
type crashPoint struct {
	remaining atomic.Int64
	cancel    context.CancelFunc
	// kills is set if the process sends no further request. Otherwise it can clean up, as after Ctrl-C.
	kills bool
}

func (c *crashPoint) hasKilled() bool { return c != nil && c.kills && c.remaining.Load() <= 0 }

func (e linkEnd) RoundTrip(req *http.Request) (*http.Response, error) {
	var body []byte
	if req.Body != nil {
		body, _ = io.ReadAll(req.Body) // it is in memory
		req.Body.Close()
	}
	if e.crash.hasKilled() {
		return nil, errLink
	}
	for len(body) > 0 && strings.HasSuffix(req.URL.Path, "/log") && e.is(linkCongested) {
		if err := sleep.For(req.Context(), retryPause); err != nil {
			return nil, errors.Join(err, errLink)
		}
	}
	if err := sleep.For(req.Context(), e.transferTime(req, len(body))); err != nil {
		return nil, errors.Join(err, errLink)
	}
	interrupted := e.crash != nil && req.Method != http.MethodGet && e.crash.remaining.Add(-1) == 0
	if interrupted {
		defer e.crash.cancel()
	}
	f, addr, lateness := e.draw(e.to, interrupted)
	ctx, out := req.Context(), req.Clone(req.Context())
	if out.URL.Host = addr; len(body) > 0 {
		out.Body = io.NopCloser(bytes.NewReader(body))
	}
	if f == requestLate {
		e.late.Go(func() {
			if sleep.For(e.late.ctx, lateness) == nil {
				if response, err := e.transports[e.to].RoundTrip(out.WithContext(e.late.ctx)); err == nil {
					response.Body.Close()
				}
			}
		})
	}
	if err := sleep.For(ctx, 10*time.Millisecond); err != nil || f == requestLost || f == requestLate {
		return nil, errors.Join(err, errLink)
	}
	response, err := e.transports[e.to].RoundTrip(out)
	if err == nil && (interrupted || f == responseLost || e.is(linkDown) || f == responseLate && sleep.For(ctx, lateness) != nil) {
		response.Body.Close()
		return nil, errLink
	}
	return response, err
}

// mirrorTo returns a mirror from the other site to target.
func (m *mirrored) mirrorTo(target *site, crash *crashPoint) *mirror.Mirror {
	connect := func(s *site) *admin.Client {
		return &admin.Client{BaseURL: "http://" + s.label, Token: s.c.Token, HTTP: &http.Client{Transport: linkEnd{m.link, s, crash}}}
	}
	return &mirror.Mirror{Source: connect(target.other), Target: connect(target), Log: target.c.Log.With("at", "mirror")}
}

type mirrorProcess struct {
	*tasks

	target *site
	report atomic.Pointer[func() mirrorstatus.Report]
}

// startProcesses runs a mirror in each direction, and often a duplicate, until the test ends.
func (m *mirrored) startProcesses() {
	m.link = &mirrorLink{rand: m.fork(), state: linkUp, transports: map[*site]*http.Transport{}}
	for _, s := range m.sites {
		m.link.transports[s] = &http.Transport{
			DialContext: s.c.Net.Host(simcluster.ClientHost).DialContext, MaxIdleConnsPerHost: 16, IdleConnTimeout: 5 * time.Second,
		}
		m.t.Cleanup(m.link.transports[s].CloseIdleConnections)
	}
	m.link.late = m.newTasks()
	for _, s := range m.sites {
		for range pick(m.run, 1, 2) {
			m.processes = append(m.processes, m.startProcess(s))
		}
	}
}

func (m *mirrored) startProcess(target *site) *mirrorProcess {
	p, mirror := &mirrorProcess{tasks: m.newTasks(), target: target}, m.mirrorTo(target, nil)
	mirror.Started = func(report func() mirrorstatus.Report) { p.report.Store(&report) }
	p.Go(func() {
		if err := mirror.Run(p.ctx); p.ctx.Err() == nil {
			m.t.Errorf("mirror to %s: got an exit with error %v, want it to keep running", target.label, err)
		}
	})
	return p
}

func (m *mirrored) restartProcess() {
	p := pick(m.run, m.processes...)
	p.target.logf("restart a mirror process")
	p.stop()
	m.processes[slices.Index(m.processes, p)] = m.startProcess(p.target)
}
