package term

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"

	"felix.dev/felix/internal/text/usertext"
)

// Table formats rows of text in borderless columns under a header.
type Table struct {
	header   table.Row
	rows     []table.Row
	config   []table.ColumnConfig
	optional []int // columns that are hidden when empty
	width    int
	blank    string // replaces an empty cell; if set, all cells are text
}

// NewTable returns a table with the given column names. The prefix ">" aligns a column to the right, and "?"
// hides it if it is empty in every row. Names are escaped, so they cannot be coloured. Without names, the
// table has no header.
func NewTable(columns ...string) *Table {
	t := &Table{}
	for i, c := range columns {
		switch c[0] {
		case '>':
			c = c[1:]
			t.config = append(t.config, table.ColumnConfig{Number: i + 1, Align: text.AlignRight, AlignHeader: text.AlignRight})
		case '?':
			c = c[1:]
			t.optional = append(t.optional, i)
		}
		t.header = append(t.header, usertext.Escape(c))
	}
	return t
}

// NewKubectlTable returns a table in the layout of kubectl. Columns are aligned to the left and at least three characters
// wide. An empty cell shows "-". Empty columns are hidden, so a table without rows prints nothing.
func NewKubectlTable(columns ...string) *Table {
	t := &Table{blank: "-"}
	for i, c := range columns {
		t.header, t.optional = append(t.header, fmt.Sprintf("%-3s", c)), append(t.optional, i)
	}
	return t
}

// UnlessZero returns the cell for a count, which is empty for 0 so that its column can be hidden.
func UnlessZero(count uint64) any {
	if count == 0 {
		return ""
	}
	return count
}

func (t *Table) isColumnEmpty(column int) bool {
	return !slices.ContainsFunc(t.rows, func(r table.Row) bool { return column < len(r) && r[column] != t.blank })
}

// Painted is a table cell that contains a Style's escape sequences. Any untrusted text in it must already be escaped.
type Painted string

// Row adds a row. It escapes control characters in every cell that is not [Painted].
func (t *Table) Row(cells ...any) {
	row := make(table.Row, len(cells))
	for i, cell := range cells {
		row[i] = cell // keep the cell's type, because the table aligns numbers by type
		if painted, ok := cell.(Painted); ok {
			row[i] = string(painted)
		} else if plain := fmt.Sprint(cell); usertext.Escape(plain) != plain || t.blank != "" {
			row[i] = cmp.Or(usertext.Escape(plain), t.blank)
		}
	}
	t.rows = append(t.rows, row)
}

// Len returns the number of rows.
func (t *Table) Len() int { return len(t.rows) }

// Fit truncates rows to the given width in characters. Zero disables truncation.
func (t *Table) Fit(width int) *Table {
	t.width = width
	return t
}

// FitTo truncates rows to the width of w if it is a terminal.
func (t *Table) FitTo(w io.Writer) *Table { return t.Fit(Width(w)) }

// String renders the table with a trailing newline.
func (t *Table) String() string {
	if t.blank != "" && len(t.rows) == 0 {
		return ""
	}
	w := table.NewWriter()
	w.SetStyle(table.Style{
		Name:    "felix",
		Box:     table.BoxStyle{PaddingRight: "   ", UnfinishedRow: "…"},
		Format:  table.FormatOptions{Header: text.FormatDefault},
		Options: table.OptionsNoBordersAndSeparators,
		Size:    table.SizeOptions{WidthMax: t.width},
	})
	config := slices.Clone(t.config)
	for _, column := range t.optional {
		if t.isColumnEmpty(column) {
			config = append(config, table.ColumnConfig{Number: column + 1, Hidden: true})
		}
	}
	w.SetColumnConfigs(config)
	w.SuppressTrailingSpaces()
	if len(t.header) > 0 {
		w.AppendHeader(t.header)
	}
	w.AppendRows(t.rows)
	return w.Render() + "\n"
}

// Write renders the table to w.
func (t *Table) Write(w io.Writer) error {
	_, err := io.WriteString(w, t.String())
	return err
}
