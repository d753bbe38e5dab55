package stream

import (
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
)

func TestCompressedLoadsKeepTheirPiecesAfterAnUpdate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const maxBytes = 16 << 10
		m := newRoundsModel(t, Config{Compress: true}, nil)
		for key := range 2000 {
			m.publish(strings.Repeat("v", 200), strconv.Itoa(key))
		}
		load := func() map[string]bool {
			c, pieces := m.subscribe(SubscribeOptions{Start: at(0), CompressedWrites: true}), map[string]bool{}
			for !c.Synced() {
				synctest.Wait()
				if p, status := c.Next(maxBytes, maxBytes); status == Ready {
					pieces[string(p.Bytes)] = true
					c.decode(p.Bytes)
					c.Advance(p)
				}
			}
			return pieces
		}
		before := load()
		m.publish("new", "3")
		synctest.Wait()
		changed := 0
		for piece := range load() {
			if !before[piece] {
				changed++
			}
		}
		if len(before) < 25 || changed > 4 {
			t.Errorf("load after one update: got %d new pieces of %d, want at most 4 of at least 25", changed, len(before))
		}
	})
}
