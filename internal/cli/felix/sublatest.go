package felix

import (
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/text/term"
	"felix.dev/felix/internal/text/usertext"
)

const latestPerKeyHelp = `With --latest-per-key, the command prints each key's current value, and then the changes. If it falls behind, the broker
omits the values that have been replaced. Text output then has a line for each record: "put KEY VALUE", "delete KEY" for a
tombstone, or "record VALUE" for a record without a key. It quotes unusual keys and escapes control characters, so use
JSON for exact values.`

// applyLatestFlags validates --latest-per-key and --interval, and changes the default start.
func (o *subOptions) applyLatestFlags(f *pflag.FlagSet) error {
	switch {
	case f.Changed("interval") && !o.latestPerKey:
		return usagef("--interval requires --latest-per-key")
	case !o.latestPerKey:
	case o.interval < 0 || o.interval > wire.MaxRoundInterval:
		return usagef("--interval %s: must be from 0 to %s", o.interval, term.Duration(wire.MaxRoundInterval))
	case o.interval > 0 && o.toEnd:
		return usagef("--interval cannot be combined with --to-end, which exits before the first change")
	case o.interval > 0 && o.timeout > 0 && o.timeout <= o.interval:
		return usagef("--timeout must be longer than --interval, or it expires while changes are waiting")
	case f.Changed("last"):
		return usagef("--last cannot be combined with --latest-per-key, which prints the last record of every key")
	case !f.Changed("from") && !f.Changed("since"):
		o.from = client.Earliest()
	}
	return nil
}

// markSynced records that the subscription has returned the current values.
func (r *subRun) markSynced() {
	if r.opts.latestPerKey && !r.synced.Swap(true) {
		r.pauses.now()
	}
}

// reportSynced prints a notice once, after the current values.
func (r *subRun) reportSynced() {
	if !r.synced.Load() || r.syncReported {
		return
	}
	r.syncReported = true
	if o := r.opts; o.from == client.Earliest() && o.since == nil && o.checkpoint.IsZero() {
		r.notice("the current values are complete after %s", term.Plural(r.received, "record"))
	} else {
		r.notice("the changes since the start position are complete after %s", term.Plural(r.received, "record"))
	}
}

// changePrinter writes the text output of --latest-per-key, which resembles that of `felix cache watch`.
type changePrinter struct{}

func (changePrinter) print(w io.Writer, _ uint32, e client.Event) (err error) {
	switch m := e.Metadata; {
	case m == nil || !m.Keyed:
		_, err = fmt.Fprintln(w, "record", usertext.Escape(string(e.Payload)))
	case m.Tombstone():
		_, err = fmt.Fprintln(w, "delete", formatKey(string(m.Key)))
	default:
		_, err = fmt.Fprintln(w, "put", formatKey(string(m.Key)), usertext.Escape(string(e.Payload)))
	}
	return err
}

// formatKey quotes a key unless it is one printable word, so that different keys never look the same.
func formatKey(key string) string {
	if quoted := strconv.Quote(key); key == "" || strings.Contains(key, " ") || len(quoted) != len(key)+2 {
		return quoted
	}
	return key
}
