//go:build install

package install

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/proc"
)

const (
	domain = "felix.dev"
	module = domain + "/felix"
	// Git rewrites https://gitModule to the local repository.
	gitHost   = "git.example.com"
	gitModule = gitHost + "/felix.git"
)

// defaultGitConfig disables the user's hooks, signing and URL rewrites.
var defaultGitConfig = []string{"GIT_CONFIG_GLOBAL=" + os.DevNull, "GIT_CONFIG_NOSYSTEM=1"}

// snapshotRepository copies the working tree, including uncommitted changes, to a new repository and tags it.
func snapshotRepository(t *testing.T) string {
	t.Helper()
	repo := proc.Runner{Dir: filepath.Join(t.TempDir(), "felix.git"), Env: defaultGitConfig}
	files := proc.Runner{Dir: root}.Run(t, "git", "ls-files", "-z", "--cached", "--others", "--exclude-standard")
	for name := range strings.SplitSeq(strings.TrimSuffix(files, "\x00"), "\x00") {
		data, err := os.ReadFile(filepath.Join(root, name))
		if errors.Is(err, os.ErrNotExist) { // deleted but not yet committed
			continue
		}
		testkit.Must(t, err)
		testkit.Must(t, os.MkdirAll(filepath.Join(repo.Dir, filepath.Dir(name)), 0o755))
		testkit.Must(t, os.WriteFile(filepath.Join(repo.Dir, name), data, 0o644))
	}
	repo.Run(t, "git", "init", "--quiet")
	repo.Run(t, "git", "add", "--all")
	repo.Run(t, "git", "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "maintenance.auto=false",
		"commit", "--quiet", "--message", "Snapshot")
	repo.Run(t, "git", "tag", version)
	return repo.Dir
}

// offlineGoEnv returns an environment in which the go command fetches Felix from repo and every other module from
// the user's module cache. All HTTP requests, including those of git, end at a local server.
func offlineGoEnv(t *testing.T, repo string) []string {
	t.Helper()
	// Unlike "go mod download", this also caches the modules that the tests of dependencies import.
	proc.Runner{Dir: repo}.Run(t, "go", "mod", "tidy")
	shared := strings.TrimSpace(proc.Runner{}.Run(t, "go", "env", "GOMODCACHE"))

	// The private module cache links to the shared one's dependencies. The test's version of Felix stays out of the
	// shared cache even if the test is killed.
	private := t.TempDir()
	for _, dir := range []string{".", "cache/download"} {
		testkit.Must(t, os.MkdirAll(filepath.Join(private, dir), 0o755))
		entries, err := os.ReadDir(filepath.Join(shared, dir))
		testkit.Must(t, err)
		for _, e := range entries {
			if !slices.Contains([]string{"cache", domain, gitHost}, e.Name()) {
				testkit.Must(t, os.Symlink(filepath.Join(shared, dir, e.Name()), filepath.Join(private, dir, e.Name())))
			}
		}
	}

	proxy := httptest.NewServer(http.HandlerFunc(serveGoImport))
	t.Cleanup(proxy.Close)
	return slices.Concat(defaultGitConfig, []string{
		"CGO_ENABLED=0", "GOFLAGS=-buildvcs=false -trimpath -modcacherw " + os.Getenv("GOFLAGS"), "GOWORK=off",
		"GOMODCACHE=" + private, "GODEBUG=goindex=0", // the package index is keyed by path and would never be reused
		"GOPROXY=file://" + filepath.Join(shared, "cache/download"), "GONOPROXY=" + domain + "," + gitHost,
		"GONOSUMDB=*", "GOINSECURE=" + domain,
		"HTTP_PROXY=" + proxy.URL, "HTTPS_PROXY=" + proxy.URL, "NO_PROXY=",
		"http_proxy=" + proxy.URL, "https_proxy=" + proxy.URL, "no_proxy=",
		"GIT_ALLOW_PROTOCOL=file:https", "GIT_CONFIG_COUNT=1",
		"GIT_CONFIG_KEY_0=url.file://" + filepath.Dir(repo) + "/.insteadOf", "GIT_CONFIG_VALUE_0=https://" + gitHost + "/",
	})
}

// serveGoImport is an HTTP proxy that forwards nothing. It answers the go command's lookup of the module's repository.
func serveGoImport(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet || !strings.HasPrefix(r.Host+r.URL.Path, module) {
		http.NotFound(w, r)
		return
	}
	fmt.Fprintf(w, `<meta name="go-import" content="%s git https://%s">`, module, gitModule)
}
