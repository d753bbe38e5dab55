package wallclock

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"time"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/base/background"
)

const (
	fileVersion = 1
	// The file is written when the state changes, and otherwise every saveInterval. During a clock jump or after an
	// unconfirmed downtime, uncertainSaveInterval applies instead.
	saveInterval          = 5 * time.Minute
	uncertainSaveInterval = time.Minute
)

// file is the stored form of the state. See docs/internals/formats/clock.md.
type file struct {
	Version int `json:"version"`
	state
}

func decode(data []byte) (state, error) {
	var f file
	if err := json.Unmarshal(data, &f); err != nil {
		return state{}, err
	}
	if f.Version != fileVersion || f.Time.IsZero() || f.Gap < 0 {
		return state{}, errors.New("unknown version or invalid content")
	}
	return f.state, nil
}

func (c *Clock) load() (s state, ok bool) {
	if c.cfg.Path == "" {
		return s, false
	}
	data, err := vfs.ReadFile(c.cfg.FS, c.cfg.Path)
	if err == nil {
		s, err = decode(data)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.cfg.Log.Warn("failed to read the time of the last run; trusting the host's clock", "file", c.cfg.Path, "error", err)
	}
	return s, err == nil
}

// saveIfDue stores the state if the file is outdated. A failed write is not retried until the next one is due.
func (c *Clock) saveIfDue() {
	c.saveMu.Lock()
	defer c.saveMu.Unlock()
	s := c.current.Load()
	if c.cfg.Path == "" || c.saved != nil && !s.needsSaveSince(c.saved) {
		return
	}
	c.saved = s
	data, err := json.Marshal(file{Version: fileVersion, state: s.state})
	if err == nil {
		err = vfs.WriteFileAtomic(c.cfg.FS, c.cfg.Path, append(data, '\n'), 0o640)
	}
	c.cfg.Background.Report(background.ClockFile, c.cfg.Path, err)
	if err != nil {
		c.cfg.Log.Warn("failed to store the broker's time; retrying later", "file", c.cfg.Path, "error", err)
	}
}

// needsSaveSince reports whether the file, which contains saved, is outdated.
func (s *snapshot) needsSaveSince(saved *snapshot) bool {
	interval := saveInterval
	if s.JumpAge > 0 || s.Gap > 0 {
		interval = uncertainSaveInterval
	}
	isDue := s.at-saved.at >= interval
	timeChanged := s.steppedSince(saved) || (s.Offset-saved.Offset).Abs() > Tolerance || s.Gap != saved.Gap
	stepsChanged := !slices.Equal(s.Steps, saved.Steps) || !maps.EqualFunc(s.PeerSteps, saved.PeerSteps, slices.Equal)
	return isDue || timeChanged || stepsChanged
}
