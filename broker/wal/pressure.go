package wal

import "time"

// pressureInterval is the delay before Config.Pressure or Config.Reclaim is called again.
const pressureInterval = time.Second

// runPressure asks the owners that pin the oldest file to release it while the log is too large.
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
