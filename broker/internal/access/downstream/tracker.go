package downstream

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/base/notify"
	"felix.dev/felix/internal/rules/revocation"
)

// The values of revocation.RelayReport.State, from the most informative to the least.
const (
	Confirmed = "confirmed" // has the list; only Confirm returns this state
	Polling   = "polling"   // fetches the list here
	Denied    = "denied"    // lacks a valid token, or the permission to fetch the list
	Lapsed    = "lapsed"    // has stopped fetching the list here
	Silent    = "silent"    // has never requested the list here
	Omitted   = "omitted"   // stands for the relays that exceed a limit
)

var states = []string{Confirmed, Polling, Denied, Lapsed, Silent, Omitted}

const (
	// MaxWait limits a poll. Changes that wake no poll, such as expiries, are noticed after this time.
	MaxWait = 2 * time.Second
	// lapseTime is the time after the start of its last poll at which a relay counts as Lapsed.
	lapseTime = 2 * MaxWait

	// A connection has one record, and can report maxReports further relays. All connections together can report
	// maxStoredReports. With maxText bytes for an id or a host, those take about 10 MiB.
	maxReports       = 1024
	maxStoredReports = 32 << 10
	maxText          = 128
)

// Snapshot is a broker's or relay's copy of a tenant's list. wire.RevocationPage describes the fields.
type Snapshot struct {
	List              *revocation.List
	Source, Instance  uint64
	Age               time.Duration
	Pending, Declined bool
	// Isolated is set if changes no longer arrive from the metadata leader, or on a relay from its upstream.
	Isolated bool
}

// Link is the connection of a client that claims to be a relay.
type Link struct {
	Conn      uint64
	Remote    string
	Principal *auth.Principal
}

// Tracker tracks the relays that are connected to a broker or relay. Set its exported fields before the first use.
type Tracker struct {
	// Self is the id of this relay. It is empty on a broker.
	Self string
	// Current returns a tenant's list. It must not block.
	Current func(tenant string) Snapshot
	// Retain, if set, makes a relay follow a tenant's list until the release function is called.
	Retain func(tenant string) (release func())

	mu      sync.Mutex
	records map[uint64]*record // by connection
	tenants map[string]*tenant // those with a record
	stored  int                // the total length of record.below
}

type tenant struct {
	records                     map[uint64]*record
	served                      []*revocation.List // the latest lists, from which changes can be computed
	confirmations               map[*confirmation]bool
	listChanged, recordsChanged notify.Signal
}

// record is the relay on one connection.
type record struct {
	principal *auth.Principal
	self      revocation.RelayReport
	below     []revocation.RelayReport
	polledAt  time.Time
}

// confirmation is a call of Confirm in progress.
type confirmation struct{ sources map[uint64]bool }

// Note records that a connection belongs to a relay. The id is empty if it is unknown.
func (t *Tracker) Note(l Link, id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r, _ := t.recordOf(l); r.self.ID == "" {
		r.self.ID = printable(id)
	}
}

// Deny records that a relay was not permitted to fetch the list.
func (t *Tracker) Deny(l Link, id string) {
	t.update(l, revocation.RelayReport{ID: id, State: Denied}, nil)
}

// Forget removes the record of a closed connection, if it has one.
func (t *Tracker) Forget(conn uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.remove(conn)
}

// recordOf returns a connection's record, and creates it if necessary. The caller holds mu.
func (t *Tracker) recordOf(l Link) (*record, *tenant) {
	name := l.Principal.Tenant
	if r := t.records[l.Conn]; r != nil && r.principal.Tenant == name {
		r.principal = l.Principal
		return r, t.tenants[name]
	}
	t.remove(l.Conn)
	if t.records == nil {
		t.records, t.tenants = make(map[uint64]*record), make(map[string]*tenant)
	}
	if t.tenants[name] == nil {
		t.tenants[name] = &tenant{records: make(map[uint64]*record), confirmations: make(map[*confirmation]bool)}
	}
	host, _, _ := net.SplitHostPort(l.Remote)
	r := &record{principal: l.Principal, self: revocation.RelayReport{Host: printable(host), State: Silent}}
	t.records[l.Conn], t.tenants[name].records[l.Conn] = r, r
	return r, t.tenants[name]
}

// remove removes a connection's record. The caller holds mu.
func (t *Tracker) remove(conn uint64) {
	r := t.records[conn]
	if r == nil {
		return
	}
	tn := t.tenants[r.principal.Tenant]
	t.stored -= len(r.below)
	delete(t.records, conn)
	delete(tn.records, conn)
	tn.recordsChanged.Notify()
	t.dropIfUnused(r.principal.Tenant, tn)
}

func (t *Tracker) dropIfUnused(name string, tn *tenant) {
	if len(tn.records) == 0 && len(tn.confirmations) == 0 {
		delete(t.tenants, name)
	}
}

// update stores a relay's report of itself and of the relays below it.
func (t *Tracker) update(l Link, self revocation.RelayReport, below []revocation.RelayReport) *tenant {
	t.mu.Lock()
	defer t.mu.Unlock()
	r, tn := t.recordOf(l)
	self.ID, self.Host = printable(self.ID), r.self.Host
	t.stored -= len(r.below)
	r.self, r.polledAt, r.below = self, time.Now(), limited(below, max(min(maxReports, maxStoredReports-t.stored), 1))
	t.stored += len(r.below)
	for i := range r.below {
		b := &r.below[i]
		b.ID, b.Host = printable(b.ID), printable(b.Host)
		if b.State == Confirmed || !slices.Contains(states, b.State) {
			b.State = Silent
		}
	}
	tn.recordsChanged.Notify()
	return tn
}

// limited returns a copy of at most limit reports. The last one is Omitted if there were more.
func limited(reports []revocation.RelayReport, limit int) []revocation.RelayReport {
	out := slices.Clone(reports[:min(len(reports), limit)])
	if len(reports) > limit {
		out[limit-1] = revocation.RelayReport{State: Omitted}
	}
	return out
}

// printable returns a client's text with at most maxText bytes and only printable characters.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if !strconv.IsPrint(r) {
			return '?'
		}
		return r
	}, strings.Clone(strings.ToValidUTF8(text[:min(len(text), maxText)], "?")))
}

// reports returns the relays of a tenant. The caller holds mu.
func (tn *tenant) reports() (all []revocation.RelayReport) {
	for _, r := range tn.records {
		first := len(all)
		all = append(append(all, r.self), r.below...)
		ended, lapsed := r.principal.Ended(), time.Since(r.polledAt) >= lapseTime
		for i := first; i < len(all); i++ {
			// A relay whose token has expired can still poll, with a newer token or because its session is kept.
			if ended == auth.ReasonRevoked || ended != "" && lapsed && r.self.State == Polling {
				all[i].State = Denied // it cannot fetch the list, but still serves the records that it has
			} else if all[i].State == Polling && lapsed {
				all[i].State = Lapsed
			}
		}
	}
	return all
}

// Combine returns one report for each relay, with its most informative state. A report without an id is dropped if its
// host has one with an id, because a relay's forwarded requests do not identify it.
func Combine(reports []revocation.RelayReport) []revocation.RelayReport {
	identified := make(map[string]bool)
	for _, r := range reports {
		identified[r.Host] = identified[r.Host] || r.ID != ""
	}
	out := slices.DeleteFunc(slices.Clone(reports), func(r revocation.RelayReport) bool { return r.ID == "" && r.State != Omitted && identified[r.Host] })
	slices.SortFunc(out, func(a, b revocation.RelayReport) int {
		return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(slices.Index(states, a.State), slices.Index(states, b.State)), cmp.Compare(a.Host, b.Host))
	})
	return slices.CompactFunc(out, func(a, b revocation.RelayReport) bool { return a.ID == b.ID && (a.ID != "" || a.Host == b.Host) })
}

// Wake makes a tenant's polls check its list.
func (t *Tracker) Wake(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if tn := t.tenants[name]; tn != nil {
		tn.listChanged.Notify()
	}
}

// Reports returns a tenant's relays for a relay's request to its upstream.
func (t *Tracker) Reports(name string) []revocation.RelayReport {
	t.mu.Lock()
	defer t.mu.Unlock()
	if tn := t.tenants[name]; tn != nil {
		return limited(Combine(tn.reports()), maxReports)
	}
	return nil
}

// Confirm waits until the relays that poll here have a tenant's current list or a later one, or until ctx ends. It
// returns every relay of the tenant, because a relay that is unconfirmed here may have confirmed at another broker.
func (t *Tracker) Confirm(ctx context.Context, name string) []revocation.RelayReport {
	t.mu.Lock()
	defer t.mu.Unlock()
	tn := t.tenants[name]
	if tn == nil {
		return nil
	}
	c := &confirmation{sources: map[uint64]bool{t.Current(name).Source: true}}
	tn.confirmations[c] = true
	defer t.dropIfUnused(name, tn)
	defer delete(tn.confirmations, c)
	tn.listChanged.Notify()
	var relays []revocation.RelayReport
	for {
		changed := tn.recordsChanged.Next()
		relays = c.advance(relays, tn.reports())
		if ctx.Err() != nil || !slices.ContainsFunc(relays, func(r revocation.RelayReport) bool { return r.State == Polling }) {
			return relays
		}
		t.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		t.mu.Lock()
	}
}

// advance combines the earlier result with new reports. A relay that disconnects without confirming remains Lapsed.
func (c *confirmation) advance(earlier, reports []revocation.RelayReport) []revocation.RelayReport {
	for i, r := range reports {
		if (r.State == Polling || r.State == Lapsed) && c.sources[r.Source] {
			reports[i].State = Confirmed
		}
	}
	for _, r := range earlier {
		if r.State == Polling {
			r.State = Lapsed
		}
		reports = append(reports, r)
	}
	return limited(Combine(reports), maxReports)
}

// noteServed remembers a list that is about to be sent. The caller holds mu.
func (tn *tenant) noteServed(s *Snapshot) {
	for c := range tn.confirmations {
		c.sources[s.Source] = true
	}
	if tn.servedList(s.List.Revision()) == nil && s.List.Revision() != 0 {
		tn.served = append(slices.Delete(tn.served, 0, max(len(tn.served)+1-maxServedLists, 0)), s.List.WithSignOuts(nil))
	}
}

func (tn *tenant) servedList(revision uint64) *revocation.List {
	if i := slices.IndexFunc(tn.served, func(l *revocation.List) bool { return l.Revision() == revision }); i >= 0 {
		return tn.served[i]
	}
	return nil
}
