package pool

import "felix.dev/felix/client/internal/dialer"

// addrBook is the list of brokers that may be dialled, best first. It is not safe for concurrent use.
type addrBook struct {
	entries []addrEntry
}

type addrEntry struct {
	addr    string
	learned bool
}

// maxLearned bounds what brokers can add to the list.
const maxLearned = 64

func newAddrBook(configured []string) *addrBook {
	b := &addrBook{}
	for _, a := range configured {
		if b.find(a) < 0 {
			b.entries = append(b.entries, addrEntry{addr: a})
		}
	}
	return b
}

func (b *addrBook) find(addr string) int {
	for i, e := range b.entries {
		if e.addr == addr {
			return i
		}
	}
	return -1
}

// learn adds an address at the end. Configured ones are never removed; the oldest learned one is, when there are too
// many.
func (b *addrBook) learn(addr string) {
	if b.find(addr) >= 0 || dialer.ValidateAddr(addr) != nil {
		return
	}
	learned, oldest := 0, -1
	for i, e := range b.entries {
		if e.learned {
			learned++
			if oldest < 0 {
				oldest = i
			}
		}
	}
	if learned >= maxLearned {
		b.entries = append(b.entries[:oldest], b.entries[oldest+1:]...)
	}
	b.entries = append(b.entries, addrEntry{addr: addr, learned: true})
}

// demote moves an address to the end: its connection was just lost, so the others are tried first.
func (b *addrBook) demote(addr string) {
	i := b.find(addr)
	if i < 0 {
		return
	}
	e := b.entries[i]
	b.entries = append(append(b.entries[:i], b.entries[i+1:]...), e)
}

// other is the best address but for one, "" if there is none.
func (b *addrBook) other(addr string) string {
	for _, e := range b.entries {
		if e.addr != addr {
			return e.addr
		}
	}
	return ""
}

// learned says whether addr did not come from the configuration.
func (b *addrBook) learned(addr string) bool {
	i := b.find(addr)
	return i < 0 || b.entries[i].learned
}

func (b *addrBook) addrs() []string {
	out := make([]string, len(b.entries))
	for i, e := range b.entries {
		out[i] = e.addr
	}
	return out
}
