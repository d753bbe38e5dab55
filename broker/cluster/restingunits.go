package cluster

import (
	"time"

	"felix.dev/felix/broker/placement"
)

// restingUnits holds the unreplicated shards that this broker serves without traffic. Their part of a load report stays the
// same until one of them changes, so a measurement does not visit them. The zero value is empty.
type restingUnits struct {
	units map[placement.Unit]*unitMeter

	current bool // whether the next fields describe units
	// durable and volatile are the shards that a report could list, and others has the sums of the remaining ones.
	durable, volatile []unitReport
	others            loadReport
}

// mayRest reports whether further measurements without a change would leave r as it is.
func mayRest(r *unitReport) bool {
	settled := r.Rates == ratesSteady && r.traffic() == 0
	return settled && r.Group == 0 && !r.Unloaded
}

func (x *restingUnits) add(key placement.Unit, u *unitMeter) {
	if x.units == nil {
		x.units = make(map[placement.Unit]*unitMeter)
	}
	x.units[key], x.current = u, false
}

// take removes and returns a unit, or returns nil if it does not rest.
func (x *restingUnits) take(key placement.Unit) *unitMeter {
	u := x.units[key]
	if u != nil {
		delete(x.units, key)
		x.current = false
	}
	return u
}

// summarize brings durable, volatile and others up to date.
func (x *restingUnits) summarize(interval time.Duration) {
	if x.current {
		return
	}
	x.others, x.current = loadReport{}, true
	var durable, volatile []unitReport
	for key, u := range x.units {
		r := u.report(u.seenAt, key, interval)
		x.others.Total = x.others.Total.plus(r.current())
		switch {
		case !r.significant():
			x.others.addUnlisted(&r)
		case u.volatile:
			volatile = append(volatile, r)
		default:
			durable = append(durable, r)
		}
	}
	x.durable, x.volatile = x.keepLargest(durable, 2*maxListedShards), x.keepLargest(volatile, maxListedMemory)
}

// keepLargest returns the n largest units, and counts the remaining ones as unlisted.
func (x *restingUnits) keepLargest(units []unitReport, n int) []unitReport {
	var largest loadReport
	for _, r := range largest.listTop(units, n, unitReport.size) {
		x.others.addUnlisted(&r)
	}
	return largest.Units
}
