//go:build install

package install

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/proc"
)

func TestDist(t *testing.T) {
	t.Parallel()
	const image, downloads = "registry.example.com:5000/team/felix:1.0", "https://example.com/felix/"
	dist := t.TempDir()
	checkout := proc.Runner{Dir: root, Env: []string{
		"VERSION=" + version, "IMAGE=" + image, "PLATFORMS=" + runtime.GOOS + "/" + runtime.GOARCH,
		"DIST=" + dist, "DOWNLOAD_URL=" + downloads,
	}}
	checkout.Run(t, "hack/dist.sh")
	checksum := func(t *testing.T, name string) string {
		return fmt.Sprintf("%x", sha256.Sum256(testkit.ReadFile(t, dist, name)))
	}
	extract := func(t *testing.T, archive, program string) string {
		dir := t.TempDir()
		proc.Runner{Dir: dir}.Run(t, "tar", "-xzf", filepath.Join(dist, archive), program, "LICENSE")
		return filepath.Join(dir, program)
	}

	t.Run("checksums", func(t *testing.T) {
		files, err := os.ReadDir(dist)
		testkit.Must(t, err)
		sums := string(testkit.ReadFile(t, dist, "checksums.txt"))
		for _, f := range files {
			if f.Name() != "checksums.txt" {
				checkContains(t, "checksums.txt", sums, checksum(t, f.Name())+"  "+f.Name()+"\n")
			}
		}
	})
	t.Run("npm package", func(t *testing.T) {
		packages, err := filepath.Glob(filepath.Join(dist, "felix-client-*.tgz"))
		if err != nil || len(packages) != 1 {
			t.Fatalf("npm packages: %v, %v", packages, err)
		}
		proc.Runner{Dir: t.TempDir()}.Run(t, "tar", "-xzf", packages[0], "package/package.json", "package/felix.js", "package/types/index.d.ts")
	})
	t.Run("wheel", func(t *testing.T) {
		wheels, err := filepath.Glob(filepath.Join(dist, "felix_streams-*-py3-none-any.whl"))
		if err != nil || len(wheels) != 1 {
			t.Fatalf("find the wheel: got %v and error %v, want one file", wheels, err)
		}
	})
	t.Run("archive", func(t *testing.T) {
		checkInstalled(t, extract(t, fmt.Sprintf("felix_%s_%s_%s.tar.gz", version, runtime.GOOS, runtime.GOARCH), "felix"))
	})
	t.Run("krew manifest", func(t *testing.T) {
		var plugin struct {
			Spec struct {
				Version   string
				Platforms []struct{ URI, SHA256, Bin string }
			}
		}
		testkit.Must(t, yaml.Unmarshal(testkit.ReadFile(t, dist, "krew-felix.yaml"), &plugin))
		if plugin.Spec.Version != version || len(plugin.Spec.Platforms) != 1 {
			t.Fatalf("got %+v, want version %s and one platform", plugin.Spec, version)
		}
		p := plugin.Spec.Platforms[0]
		archive := strings.TrimPrefix(p.URI, downloads)
		if want := checksum(t, archive); p.SHA256 != want {
			t.Errorf("got sha256 %s, want %s", p.SHA256, want)
		}
		checkContains(t, "the plugin's version", proc.Runner{Dir: dist}.Run(t, extract(t, archive, p.Bin), "--version"), version)
	})

	operator := []string{"kind: Deployment", image, "name: felixbrokers.felix.dev", "name: felixstreams.felix.dev"}
	t.Run("install manifest", func(t *testing.T) {
		checkContains(t, "install.yaml", string(testkit.ReadFile(t, dist, "install.yaml")), operator...)
	})
	t.Run("chart", func(t *testing.T) {
		helm := strings.TrimSpace(checkout.Run(t, "hack/tool.sh", "helm"))
		chart := "./felix-" + strings.TrimPrefix(version, "v") + ".tgz"
		rendered := proc.Runner{Dir: dist}.Run(t, helm, "template", "felix", chart, "--kube-version", "1.30.0")
		checkContains(t, "the rendered chart", rendered, operator...)
	})
}

func TestDistRejectsInvalidSettings(t *testing.T) {
	for name, value := range map[string]string{"VERSION": "release/1", "IMAGE": "registry.example.com:5000/felix", "PLATFORMS": "linux"} {
		_, err := proc.Runner{Dir: root, Env: []string{"DIST=" + t.TempDir(), name + "=" + value}}.Try(t.Context(), "hack/dist.sh")
		checkContains(t, "the error", fmt.Sprint(err), "exit status 2", name, value)
	}
}
