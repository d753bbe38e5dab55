package kubectl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"html"
	"os"
	"os/exec"
	"runtime"
)

// openBrowser opens a link with program, or with the system's default browser. Other users can read a command line, so
// the link is not passed as an argument. The browser opens an owner-only file that redirects to the link, and cleanup
// removes that file.
func openBrowser(ctx context.Context, program, link string) (cleanup func(), err error) {
	file, err := os.CreateTemp("", "felix-console-*.html")
	if err != nil {
		return nil, err
	}
	cleanup = func() { _ = os.Remove(file.Name()) }
	_, err = fmt.Fprintf(file, `<!doctype html><meta http-equiv="refresh" content="0;url=%s">`, html.EscapeString(link))
	program = cmp.Or(program, map[string]string{"darwin": "open", "windows": "explorer"}[runtime.GOOS], "xdg-open")
	cmd := exec.CommandContext(context.WithoutCancel(ctx), program, file.Name()) // #nosec G204 -- the user's choice of browser
	if err = errors.Join(err, file.Close()); err == nil {
		err = cmd.Start()
	}
	if err != nil {
		cleanup()
		return nil, err
	}
	_ = cmd.Process.Release() // the browser outlives this command
	return cleanup, nil
}
