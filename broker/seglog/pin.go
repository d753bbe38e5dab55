package seglog

// pin lets the records from offset on exceed the size limit by up to extraBytes.
type pin struct {
	offset     uint64
	extraBytes int64
}

// Pin lets the log exceed its size limit by up to extraBytes to retain the records from offset on. It replaces the
// previous pin and does not survive a restart.
func (l *Log) Pin(offset uint64, extraBytes int64) { l.pin.Store(&pin{offset, extraBytes}) }

// pinnedSizeTrimPoint is like sizeTrimPoint, but retains pinned records within the pin's extra bytes.
func (l *Log) pinnedSizeTrimPoint(maxBytes int64) (uint64, error) {
	point, err := l.sizeTrimPoint(maxBytes)
	p := l.pin.Load()
	if p == nil || point <= p.offset {
		return point, err
	}
	point, err = l.sizeTrimPoint(maxBytes + p.extraBytes)
	for _, s := range *l.segs.Load() {
		if s.base <= p.offset {
			point = max(point, s.base)
		}
	}
	return point, err
}
