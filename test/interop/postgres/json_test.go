package postgres

import (
	"fmt"
	"testing"

	"felix.dev/felix/internal/testkit"
)

// JSON is appended as text, and a payload without a type is still bytea.
func TestAppendOverloads(t *testing.T) {
	c := newDatabase(t).connect()
	exec(t, c, "SELECT felix.create_stream('orders')")
	for _, name := range []string{"'orders'", "'orders'::text", "'orders'::varchar", "'orders'::name"} {
		for call, want := range map[string]string{
			`append(%s, '{"é":1}'::jsonb)`:                 `{"é": 1}`,
			`append(%s, '{"é":1}'::json)`:                  `{"é":1}`,
			`append(%s, '{"a":1}')`:                        `{"a":1}`,
			`append(%s, '\x41')`:                           "A",
			`append_batch(%s, '{a,b}')`:                    "a|b",
			`append_batch(%s, ARRAY['2', '[1]']::jsonb[])`: "2|[1]",
		} {
			sql := "SELECT felix." + fmt.Sprintf(call, name)
			var first int64
			var got []byte
			testkit.Must(t, c.QueryRow(bounded(t), sql).Scan(&first))
			testkit.Must(t, c.QueryRow(bounded(t), "SELECT string_agg(payload, '|' ORDER BY log_offset) FROM felix.records WHERE log_offset >= $1", first).Scan(&got))
			if string(got) != want {
				t.Errorf("%s stored %q, want %q", sql, got, want)
			}
		}
	}
	appendTo(t, c, "\x00\xff")
}
