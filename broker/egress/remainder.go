package egress

import "felix.dev/felix/broker/stream"

// Remainder passes a partly written frame between the consecutive subscriptions of one event stream. A Framer that embeds it
// must, after returning NoFrame, either start another subscription at the same cursor or reset the stream.
type Remainder struct{ partial *partialWrite }

type remainderHolder interface {
	swapPartial(next *partialWrite) *partialWrite
}

func (r *Remainder) swapPartial(next *partialWrite) (previous *partialWrite) {
	previous, r.partial = r.partial, next
	return previous
}

// inheritPartial makes the feeder complete the frame that its predecessor began, if there is one.
func (f *feeder) inheritPartial() {
	if h, ok := f.w.(remainderHolder); ok {
		f.partial = h.swapPartial(nil)
	}
}

// passOnPartial reports whether the subscription has ended with a successor, which then receives f.partial.
func (f *feeder) passOnPartial(status stream.Status) bool {
	h, ok := f.w.(remainderHolder)
	if !ok || status != stream.Ended || f.lastFrame(f.sub.End()) != NoFrame {
		return false
	}
	h.swapPartial(f.partial)
	return true
}
