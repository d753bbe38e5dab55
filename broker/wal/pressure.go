package wal

import "time"

// pressureInterval is the longest delay before Config.Pressure or Config.Reclaim is repeated while it is still needed.
const pressureInterval = time.Second

// runPressure calls Config.Pressure while the log exceeds Config.MaxBytes, and otherwise Config.Reclaim when it is due.
func (l *Log) runPressure() {
	defer l.wg.Done()
	timer := time.NewTimer(pressureInterval)
	timer.Stop()
	defer timer.Stop()
	for {
		select {
		case <-l.wakePressure:
		case <-timer.C:
		case <-l.stopping:
			return
		}
		keys := l.pressureKeys()
		if len(keys) == 0 || l.cfg.Pressure == nil {
			if pins := l.reclaimablePins(); len(pins) > 0 {
				l.cfg.Reclaim(pins)
				timer.Reset(pressureInterval)
			}
			continue
		}
		l.log.Debug("write-ahead log is full, requesting release of its oldest file", "dir", l.cfg.Dir, "keys", len(keys))
		l.cfg.Pressure(keys)
		timer.Reset(pressureInterval)
	}
}

// pressureKeys returns the keys that pin the oldest file, or nil if the log is within Config.MaxBytes.
func (l *Log) pressureKeys() []string {
	if !l.overLimit() {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.pinningKeysLocked(l.files[0])
}
