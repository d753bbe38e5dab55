package nodezone

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"go.uber.org/goleak"

	"felix.dev/felix/internal/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestLookup(t *testing.T) {
	for name, c := range map[string]struct{ node, table, later, zone, err string }{
		"no table":           {node: "n1"},
		"listed":             {node: "n1", table: `{"n0":"a","n1":"b"}`, zone: "b"},
		"node without zone":  {node: "n1", table: `{"n1":""}`},
		"added later":        {node: "n1", table: `{}`, later: `{"n1":"b"}`, zone: "b"},
		"never added":        {node: "n1", table: `{}`, err: "does not list node n1"},
		"corrupt table":      {node: "n1", table: `{`, err: tableName},
		"token without node": {table: `{}`, err: "does not name the pod's node"},
	} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			write := func(file, text string) {
				if text != "" {
					testkit.Must(t, os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600))
				}
			}
			token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{
				"aud": []string{"api"}, "kubernetes.io": map[string]any{"node": map[string]any{"name": c.node, "uid": "1"}},
			}).SignedString([]byte("key"))
			testkit.Must(t, err)
			write("token", token)
			write(tableName, c.table)
			defer time.AfterFunc(time.Minute+pollInterval/2, func() { write(tableName, c.later) }).Stop()
			zone, err := Lookup(t.Context(), dir, filepath.Join(dir, "token"), BrokerWait, slog.New(slog.DiscardHandler))
			if zone != c.zone || (err == nil) != (c.err == "") || !strings.Contains(fmt.Sprint(err), c.err) {
				t.Errorf("%s: got %q, %v", name, zone, err)
			}
		})
	}
}
