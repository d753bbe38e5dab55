package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"debug/elf"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

const (
	brokerProgram = "felix"
	userID        = 65532
)

// entry is a file in a layer, or a directory if its name ends with a slash.
type entry struct {
	name  string
	mode  int64
	owner int
	data  []byte
}

// pack returns an image of the files in dir. Each has its own layer, so that an unchanged program is transferred once.
func pack(dir, program string) (v1.Image, *v1.Platform, error) {
	arch, err := architecture(filepath.Join(dir, program))
	if err != nil {
		return nil, nil, err
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, nil, err
	}
	layers := [][]entry{baseEntries()}
	for _, file := range files {
		data, err := os.ReadFile(filepath.Join(dir, file.Name()))
		if err != nil {
			return nil, nil, err
		}
		layers = append(layers, []entry{{name: file.Name(), mode: 0o755, data: data}})
	}
	config := &v1.ConfigFile{OS: "linux", Architecture: arch, RootFS: v1.RootFS{Type: "layers"}, Config: runConfig(program)}
	image, err := mutate.ConfigFile(mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON), config)
	for i := 0; err == nil && i < len(layers); i++ {
		image, err = appendLayer(image, layers[i])
	}
	return image, config.Platform(), err
}

// architecture returns the GOARCH of a Linux program.
func architecture(path string) (string, error) {
	file, err := elf.Open(path)
	if err != nil {
		return "", fmt.Errorf("%s is not a Linux program: %w", path, err)
	}
	defer func() { _ = file.Close() }()
	switch file.Machine {
	case elf.EM_X86_64:
		return "amd64", nil
	case elf.EM_AARCH64:
		return "arm64", nil
	default:
		return "", fmt.Errorf("%s is built for %s, but only amd64 and arm64 are supported", path, file.Machine)
	}
}

func runConfig(program string) v1.Config {
	config := v1.Config{
		Entrypoint: []string{"/" + program},
		Env:        []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}, // Docker's default
		WorkingDir: "/",
	}
	if program == brokerProgram {
		config.User = fmt.Sprintf("%d:%[1]d", userID)
		config.Cmd = []string{"serve", "--data", "/data"}
		config.Volumes = map[string]struct{}{"/data": {}}
		config.ExposedPorts = map[string]struct{}{"5000/udp": {}, "5001/tcp": {}}
	}
	return config
}

// baseEntries returns the data directory and Mozilla's CA roots. The host's roots may include private CAs, and macOS
// does not store them in a file.
func baseEntries() []entry {
	var roots []byte
	for root := range bundle.Roots() {
		if root.Constraint == nil { // PEM cannot express that a root is distrusted after a date
			roots = append(roots, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return []entry{
		{name: "data/", mode: 0o755, owner: userID},
		{name: "etc/", mode: 0o755},
		{name: "etc/ssl/", mode: 0o755},
		{name: "etc/ssl/certs/", mode: 0o755},
		{name: "etc/ssl/certs/ca-certificates.crt", mode: 0o644, data: roots},
	}
}

func appendLayer(image v1.Image, entries []entry) (v1.Image, error) {
	var packed bytes.Buffer
	zip, err := gzip.NewWriterLevel(&packed, gzip.BestSpeed)
	if err != nil {
		return nil, err
	}
	archive := tar.NewWriter(zip)
	for _, e := range entries {
		if err := archive.WriteHeader(&tar.Header{Name: e.name, Mode: e.mode, Uid: e.owner, Gid: e.owner, Size: int64(len(e.data))}); err != nil {
			return nil, err
		}
		if _, err := archive.Write(e.data); err != nil {
			return nil, err
		}
	}
	if err := errors.Join(archive.Close(), zip.Close()); err != nil {
		return nil, err
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(packed.Bytes())), nil }
	layer, err := tarball.LayerFromOpener(open, tarball.WithMediaType(types.OCILayer))
	if err != nil {
		return nil, err
	}
	return mutate.AppendLayers(image, layer)
}
