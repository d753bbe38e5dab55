package cli

import (
	"bytes"
	"io"
	"strings"
)

// errorPrefix starts each error message of the felix command.
const errorPrefix = "felix: "

// logSplitter forwards a pod's log, but withholds a last line that looks like an error. The log merges standard output and
// standard error, so only the pod's exit status shows where that line belongs.
type lastWords struct {
	w      io.Writer
	inside bool   // part of the current line has been forwarded
	whole  bool   // pending is a complete line
	held   []byte // withheld text that may be an error
}

// Write forwards p, except for a possible final error line.
func (l *lastWords) Write(p []byte) (int, error) {
	n := len(p)
	for len(p) > 0 {
		if l.whole { // more output follows, so the withheld line is not the last
			if err := l.say(l.w); err != nil {
				return 0, err
			}
		}
		end := bytes.IndexByte(p, '\n') + 1
		whole := end > 0
		if !whole {
			end = len(p)
		}
		l.held, p = append(l.held, p[:end]...), p[end:]
		if text := string(l.held); !l.inside && (strings.HasPrefix(text, errorPrefix) || strings.HasPrefix(errorPrefix, text)) {
			l.whole = whole
			continue
		}
		if err := l.say(l.w); err != nil {
			return 0, err
		}
		l.inside = !whole
	}
	return n, nil
}

// flush writes the withheld text to w.
func (l *lastWords) say(w io.Writer) error {
	text := l.held
	l.held, l.whole = nil, false
	if len(text) == 0 {
		return nil
	}
	_, err := w.Write(text)
	return err
}
