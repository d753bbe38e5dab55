package kubectl

import (
	"bytes"
	"io"
	"strings"
)

// errorPrefix starts each error message of the felix command.
const errorPrefix = "felix: "

// logSplitter forwards a pod's log, but withholds the last line if it looks like an error message. The log merges
// standard output and standard error, so only the pod's exit status shows which of the two that line came from.
type logSplitter struct {
	w            io.Writer
	midLine      bool   // part of the current line has been forwarded
	lineComplete bool   // whether the withheld text ends with a newline
	pending      []byte // withheld text that may be the final error message
}

func (l *logSplitter) Write(p []byte) (int, error) {
	n := len(p)
	for len(p) > 0 {
		if l.lineComplete { // more output follows, so the withheld line is not the last
			if err := l.flush(l.w); err != nil {
				return 0, err
			}
		}
		end := bytes.IndexByte(p, '\n') + 1
		whole := end > 0
		if !whole {
			end = len(p)
		}
		l.pending, p = append(l.pending, p[:end]...), p[end:]
		if text := string(l.pending); !l.midLine && (strings.HasPrefix(text, errorPrefix) || strings.HasPrefix(errorPrefix, text)) {
			l.lineComplete = whole
			continue
		}
		if err := l.flush(l.w); err != nil {
			return 0, err
		}
		l.midLine = !whole
	}
	return n, nil
}

func (l *logSplitter) flush(w io.Writer) error {
	text := l.pending
	l.pending, l.lineComplete = nil, false
	if len(text) == 0 {
		return nil
	}
	_, err := w.Write(text)
	return err
}
