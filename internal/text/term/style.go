package term

import (
	"io"

	"github.com/jedib0t/go-pretty/v6/text"
)

// Style colours text for one writer. The zero value leaves text unchanged.
type Style struct{ colour bool }

// NewStyle returns the style for w. It uses colours on a terminal, unless NO_COLOR is set or TERM is "dumb".
func NewStyle(w io.Writer, getenv func(string) string) Style {
	return Style{colour: IsTerminal(w) && getenv("NO_COLOR") == "" && getenv("TERM") != "dumb"}
}

func (s Style) paint(c text.Color, t string) string {
	if !s.colour || t == "" {
		return t
	}
	return c.EscapeSeq() + t + text.Reset.EscapeSeq()
}

// Bold emphasizes the most important text in a line.
func (s Style) Bold(t string) string { return s.paint(text.Bold, t) }

// Dim greys out secondary text.
func (s Style) Dim(t string) string { return s.paint(text.FgHiBlack, t) }

// Good colours text green to indicate success.
func (s Style) Good(t string) string { return s.paint(text.FgGreen, t) }

// Warn colours text yellow to indicate a warning.
func (s Style) Warn(t string) string { return s.paint(text.FgYellow, t) }

// Bad colours text red to indicate a failure.
func (s Style) Bad(t string) string { return s.paint(text.FgRed, t) }

// Series colours text with the i-th colour of a small palette, to distinguish interleaved sources.
func (s Style) Series(i int, t string) string {
	palette := [...]text.Color{text.FgCyan, text.FgMagenta, text.FgBlue, text.FgHiYellow}
	return s.paint(palette[i%len(palette)], t)
}
