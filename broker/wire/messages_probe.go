package wire

import "time"

// The range of probe intervals that Felix's brokers assign with default settings.
const (
	MinProbeInterval = 1300 * time.Millisecond
	// MaxProbeInterval is below the 30 s after which many NATs forget an idle UDP flow.
	MaxProbeInterval = 25 * time.Second
)

// MaxRedialSpread is the longest AuthOK.RedialSpreadMS that all clients follow. Newer ones follow up to a minute.
const MaxRedialSpread = 25 * time.Second

// ProbeInterval changes AuthOK.ProbeIntervalMS and AuthOK.RedialSpreadMS. The broker sends it as the only message of a
// unidirectional stream. If several arrive, the one with the highest stream ID applies.
type ProbeInterval struct {
	IntervalMS     uint32 `json:"interval_ms"`
	RedialSpreadMS uint32 `json:"redial_spread_ms,omitempty"`
}

// MessageType returns "probe_interval".
func (*ProbeInterval) MessageType() string { return "probe_interval" }

var _ = register(func() Message { return new(ProbeInterval) })
