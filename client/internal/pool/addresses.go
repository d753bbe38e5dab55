package pool

import "felix.dev/felix/client/internal/dialer"

// addressBook lists the known brokers in order of preference. It is not safe for concurrent use.
type addressBook struct {
	entries []addrEntry
}

type addrEntry struct {
	addr    string
	learned bool
}

// maxLearned limits the addresses that are learned from the topology.
const maxLearned = 64

func newAddressBook(configured []string) *addressBook {
	b := &addressBook{}
	for _, a := range configured {
		if b.find(a) < 0 {
			b.entries = append(b.entries, addrEntry{addr: a})
		}
	}
	return b
}

func (b *addressBook) find(addr string) int {
	for i, e := range b.entries {
		if e.addr == addr {
			return i
		}
	}
	return -1
}

// learn appends a new address. At maxLearned, it evicts the first learned address. Configured addresses are never
// evicted.
func (b *addressBook) learn(addr string) {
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

// demote moves an address to the end of the list, so that the others are tried first.
func (b *addressBook) demote(addr string) {
	i := b.find(addr)
	if i < 0 {
		return
	}
	e := b.entries[i]
	b.entries = append(append(b.entries[:i], b.entries[i+1:]...), e)
}

// other returns the most preferred address except addr, or "" if there is none.
func (b *addressBook) other(addr string) string {
	for _, e := range b.entries {
		if e.addr != addr {
			return e.addr
		}
	}
	return ""
}

// learned reports whether addr is absent from the configured addresses.
func (b *addressBook) learned(addr string) bool {
	i := b.find(addr)
	return i < 0 || b.entries[i].learned
}

func (b *addressBook) addrs() []string {
	out := make([]string, len(b.entries))
	for i, e := range b.entries {
		out[i] = e.addr
	}
	return out
}
