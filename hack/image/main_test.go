package main

import (
	"archive/tar"
	"bytes"
	"crypto/x509"
	"debug/elf"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/validate"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// programs returns a directory with two programs, which consist of an ELF header and text.
func programs(t *testing.T, machine elf.Machine, text string) string {
	t.Helper()
	header, err := binary.Append(nil, binary.LittleEndian, elf.Header64{Ident: [16]byte{0x7f, 'E', 'L', 'F', 2, 1, 1}, Machine: uint16(machine), Version: 1})
	must(t, err)
	dir := t.TempDir()
	for _, file := range []string{"felix", "felix-operator"} {
		must(t, os.WriteFile(filepath.Join(dir, file), append(header, text...), 0o700))
	}
	return dir
}

// contents returns a sorted listing of an image's file system, and the data of each file.
func contents(t *testing.T, image v1.Image) (listing []string, data map[string][]byte) {
	t.Helper()
	flat := mutate.Extract(image)
	defer flat.Close()
	data = map[string][]byte{}
	for archive := tar.NewReader(flat); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			slices.Sort(listing)
			return listing, data
		}
		must(t, err)
		listing = append(listing, fmt.Sprintf("%s %s %d:%d", filepath.Clean(h.Name), h.FileInfo().Mode(), h.Uid, h.Gid))
		data[h.Name], err = io.ReadAll(archive)
		must(t, err)
	}
}

// privateRegistry starts a registry with the password "right", and installs a credential helper that returns password.
func privateRegistry(t *testing.T, password string) (host string) {
	t.Helper()
	handler := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, got, _ := r.BasicAuth(); got != "right" {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		handler.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	host, dir := server.Listener.Addr().String(), t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "config.json"), fmt.Appendf(nil, `{"credHelpers": {%q: "test"}}`, host), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "docker-credential-test"), fmt.Appendf(nil, "#!/bin/sh\necho '{\"Username\": \"ann\", \"Secret\": %q}'\n", password), 0o700))
	t.Setenv("HOME", dir)
	t.Setenv("DOCKER_CONFIG", dir)
	t.Setenv("PATH", dir)
	return host
}

func TestPushesTwoPlatformsWithACredentialHelper(t *testing.T) {
	tag := privateRegistry(t, "right") + "/team/felix:7"
	must(t, run(t.Context(), []string{"-name", tag, "-check"}, io.Discard))
	pushBuild := func(build string) string {
		var out strings.Builder
		must(t, run(t.Context(), []string{"-name", tag, "-push", programs(t, elf.EM_X86_64, build+"amd64"), programs(t, elf.EM_AARCH64, build+"arm64")}, &out))
		return strings.TrimSpace(out.String())
	}
	first, again, second := pushBuild("first"), pushBuild("first"), pushBuild("second")
	if again != first {
		t.Errorf("pushing the same files printed %s, want %s", again, first)
	}
	for _, c := range []struct{ reference, build string }{{first, "first"}, {second, "second"}, {tag, "second"}} {
		reference, err := name.ParseReference(c.reference)
		must(t, err)
		for _, arch := range []string{"amd64", "arm64"} {
			image, err := remote.Image(reference, remote.WithAuthFromKeychain(authn.DefaultKeychain), remote.WithPlatform(v1.Platform{OS: "linux", Architecture: arch}))
			must(t, err)
			must(t, validate.Image(image))
			if _, data := contents(t, image); !bytes.HasSuffix(data["felix"], []byte(c.build+arch)) {
				t.Errorf("pull %s for %s: /felix is %q, want the %s build", reference, arch, data["felix"], c.build)
			}
		}
	}
}

func TestArchiveMatchesDockerfile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "image.tar")
	must(t, run(t.Context(), []string{"-name", "felix:7", "-out", file, programs(t, elf.EM_AARCH64, "")}, io.Discard))
	tag, err := name.NewTag("felix:7")
	must(t, err)
	image, err := tarball.ImageFromPath(file, &tag)
	must(t, err)
	config, err := image.ConfigFile()
	must(t, err)
	dockerfile, err := os.ReadFile("../../Dockerfile")
	must(t, err)
	_, stage, _ := strings.Cut(string(dockerfile), "FROM scratch")
	keys := func(m map[string]struct{}) string { return strings.Join(slices.Sorted(maps.Keys(m)), " ") }
	list := func(s []string) string { return `["` + strings.Join(s, `", "`) + `"]` }
	c := config.Config
	got := []string{"USER " + c.User, "VOLUME " + keys(c.Volumes), "EXPOSE " + keys(c.ExposedPorts), "ENTRYPOINT " + list(c.Entrypoint), "CMD " + list(c.Cmd)}
	want := slices.DeleteFunc(regexp.MustCompile(`(?m)^[A-Z]+ .*`).FindAllString(stage, -1), func(s string) bool { return strings.HasPrefix(s, "COPY ") })
	if !slices.Equal(got, want) {
		t.Errorf("configuration: got %q, want %q", got, want)
	}

	got, data := contents(t, image)
	want = []string{
		"data drwxr-xr-x 65532:65532", "etc drwxr-xr-x 0:0", "etc/ssl drwxr-xr-x 0:0", "etc/ssl/certs drwxr-xr-x 0:0",
		"etc/ssl/certs/ca-certificates.crt -rw-r--r-- 0:0", "felix -rwxr-xr-x 0:0", "felix-operator -rwxr-xr-x 0:0",
	}
	if !slices.Equal(got, want) {
		t.Errorf("files: got %q, want %q", got, want)
	}
	roots := data["etc/ssl/certs/ca-certificates.crt"]
	if n := bytes.Count(roots, []byte("BEGIN CERTIFICATE")); n < 50 || !x509.NewCertPool().AppendCertsFromPEM(roots) {
		t.Errorf("CA roots: got %d, want at least 50 that parse", n)
	}
}

func TestRejectsBadInput(t *testing.T) {
	tag, out := privateRegistry(t, "wrong")+"/felix:1", filepath.Join(t.TempDir(), "image.tar")
	linux, mac := programs(t, elf.EM_X86_64, ""), t.TempDir()
	must(t, os.WriteFile(filepath.Join(mac, "felix"), append([]byte{0xcf, 0xfa, 0xed, 0xfe}, make([]byte, 64)...), 0o700))
	for want, args := range map[string][]string{
		"log in to 127.0.0.1":    {"-name", tag, "-check"},
		"401":                    {"-name", tag, "-push", linux},
		"names no registry":      {"-name", "team/felix:1"},
		"must have the form":     {"-name", tag + " 2", "-check"},
		"is not a Linux program": {"-name", tag, "-out", out, mac},
		"only amd64 and arm64":   {"-name", tag, "-out", out, programs(t, elf.EM_RISCV, "")},
		"contains one platform":  {"-name", tag, "-out", out, linux, linux},
	} {
		if err := run(t.Context(), args, io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("image %v: got %v, want an error with %q", args, err, want)
		}
	}
}
