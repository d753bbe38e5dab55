package pglog

import (
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/base/sleep"
)

// Configure applies Shard, MaxBytes and MaxAge of cfg without interrupting publishers or
// subscribers. It ignores the other fields.
func (l *Log) Configure(cfg StreamConfig) error {
	if err := cfg.Shard.Validate(); err != nil {
		return err
	}
	l.configMu.Lock()
	defer l.configMu.Unlock()
	l.settings.Store(&cfg)
	sleep.Wake(l.retainNow)
	if s := l.shard.Load(); s != nil {
		return s.Reconfigure(cfg.Shard)
	}
	return nil
}

func (l *Log) openShard(next uint64) error {
	l.configMu.Lock()
	defer l.configMu.Unlock()
	s, err := stream.OpenMirror(l.settings.Load().Shard, stream.Mirrored{Proposer: &l.publisher, History: history{l}, Next: next})
	if err == nil {
		s.SetStateStore(&l.state)
		l.shard.Store(s)
	}
	return err
}
