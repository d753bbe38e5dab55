package show

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/cli-runtime/pkg/printers"

	"felix.dev/felix/internal/usertext"
)

type table struct {
	header []string
	rows   [][]string
}

func newTable(header ...string) *table { return &table{header: header} }

func (t *table) addRow(cells ...any) {
	row := make([]string, len(cells))
	for i, c := range cells {
		if row[i] = usertext.Escape(fmt.Sprint(c)); row[i] == "" {
			row[i] = "-"
		}
	}
	t.rows = append(t.rows, row)
}

// write prints the table, omitting columns that are empty in all rows.
func (t *table) write(w io.Writer) {
	if len(t.rows) == 0 {
		return
	}
	var b bytes.Buffer
	tabs := printers.GetNewTabWriter(&b)
	for _, row := range append([][]string{t.header}, t.rows...) {
		var cells []string
		for i, c := range row {
			if !t.isColumnEmpty(i) {
				cells = append(cells, c)
			}
		}
		fmt.Fprintln(tabs, strings.Join(cells, "\t"))
	}
	_ = tabs.Flush() // writes to a buffer cannot fail
	for line := range strings.Lines(b.String()) {
		fmt.Fprintln(w, strings.TrimRight(line, " \n"))
	}
}

func (t *table) isColumnEmpty(column int) bool {
	for _, row := range t.rows {
		if row[column] != "-" {
			return false
		}
	}
	return true
}

// Bytes formats a size, such as "512 B" or "1.5 KiB".
func Bytes(n float64) string {
	if n < 1024 {
		return fmt.Sprintf("%.0f B", n)
	}
	unit := -1
	for n >= 1024 && unit < len("KMGTPE")-1 {
		n /= 1024
		unit++
	}
	return strings.TrimSuffix(fmt.Sprintf("%.1f", n), ".0") + " " + "KMGTPE"[unit:unit+1] + "iB"
}

func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

func age(now, then time.Time) string {
	if then.IsZero() {
		return ""
	}
	return duration.HumanDuration(now.Sub(then))
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}
