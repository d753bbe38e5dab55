package parse

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Path replaces a leading ~ with the user's home directory. A path that exists under a directory literally named ~
// is returned unchanged, because a broker without this expansion may have stored its data there.
func Path(text string) (string, error) {
	if text != "~" && !strings.HasPrefix(text, "~/") {
		return text, nil
	}
	if _, err := os.Lstat(text); err == nil {
		return text, nil
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", fmt.Errorf("expand ~: %w; use an absolute path", err)
	}
	return filepath.Join(home, text[1:]), nil
}
