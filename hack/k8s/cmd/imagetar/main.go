// Command imagetar builds a container image without a container engine. It writes a tar file in the OCI image layout,
// with one layer of local files, which containerd, podman and kind can import. The output is reproducible.
//
//	imagetar -name NAME:TAG -out FILE [-user UID] [-env KEY=VALUE] [-dir PATH] PROGRAM[=PATH] [FILE[=PATH]...]
//
// PATH is the file's path in the image, and defaults to its base name under "/". The first file is the entry point.
// Each -dir creates an empty directory owned by UID.
package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"path"
	"runtime"
	"slices"
	"strings"
)

const (
	typeIndex    = "application/vnd.oci.image.index.v1+json"
	typeManifest = "application/vnd.oci.image.manifest.v1+json"
	typeConfig   = "application/vnd.oci.image.config.v1+json"
	typeLayer    = "application/vnd.oci.image.layer.v1.tar+gzip"
	// createdAt is a fixed timestamp, which makes the image reproducible.
	createdAt = "1970-01-01T00:00:00Z"
)

func main() {
	var img image
	var env, dirs list
	name := flag.String("name", "", "name of the image, with its tag")
	out := flag.String("out", "", "file to write")
	flag.IntVar(&img.user, "user", 0, "user id that runs the program")
	flag.Var(&env, "env", "KEY=VALUE of the environment; may be repeated")
	flag.Var(&dirs, "dir", "an empty directory owned by the user; may be repeated")
	flag.Parse()
	img.name, img.env, img.dirs = *name, env, dirs
	for _, arg := range flag.Args() {
		source, dest, ok := strings.Cut(arg, "=")
		if !ok {
			dest = "/" + path.Base(source)
		}
		img.files = append(img.files, entry{source: source, dest: strings.TrimPrefix(path.Clean(dest), "/")})
	}
	if img.name == "" || *out == "" || len(img.files) == 0 {
		flag.Usage()
		os.Exit(2)
	}
	if err := img.write(*out); err != nil {
		fmt.Fprintln(os.Stderr, "imagetar:", err)
		os.Exit(1)
	}
}

type list []string

func (l *list) String() string     { return strings.Join(*l, ",") }
func (l *list) Set(s string) error { *l = append(*l, s); return nil }

// entry is a local file and its path in the image, without the leading slash.
type entry struct{ source, dest string }

type image struct {
	name      string
	user      int
	env, dirs []string
	files     []entry
}

// blob is content-addressed data.
type blob struct {
	kind string
	data []byte
}

func (b blob) hash() string {
	sum := sha256.Sum256(b.data)
	return hex.EncodeToString(sum[:])
}

type object = map[string]any

func (b blob) descriptor() object {
	return object{"mediaType": b.kind, "digest": "sha256:" + b.hash(), "size": len(b.data)}
}

func encode(kind string, v object) (blob, error) {
	data, err := json.Marshal(v)
	return blob{kind, data}, err
}

// write builds the layer, configuration, manifest and index, and then creates the file out atomically.
func (img image) write(out string) error {
	plain, err := img.layer()
	if err != nil {
		return err
	}
	var packed bytes.Buffer
	zip, err := gzip.NewWriterLevel(&packed, gzip.BestSpeed)
	if err != nil {
		return err
	}
	if _, err := zip.Write(plain); err != nil {
		return err
	}
	if err := zip.Close(); err != nil {
		return err
	}
	layer := blob{typeLayer, packed.Bytes()}

	run := object{
		"Entrypoint": []string{"/" + img.files[0].dest},
		"Env":        append([]string{"PATH=/"}, img.env...),
		"WorkingDir": "/",
	}
	if img.user != 0 {
		run["User"] = fmt.Sprintf("%d:%d", img.user, img.user)
	}
	config, err := encode(typeConfig, object{
		"created": createdAt, "os": "linux", "architecture": runtime.GOARCH, "config": run,
		"rootfs": object{"type": "layers", "diff_ids": []string{"sha256:" + blob{data: plain}.hash()}},
	})
	if err != nil {
		return err
	}
	manifest, err := encode(typeManifest, object{
		"schemaVersion": 2, "mediaType": typeManifest,
		"config": config.descriptor(), "layers": []object{layer.descriptor()},
	})
	if err != nil {
		return err
	}
	named := manifest.descriptor()
	named["platform"] = object{"os": "linux", "architecture": runtime.GOARCH}
	named["annotations"] = object{
		"io.containerd.image.name":          img.name,
		"org.opencontainers.image.ref.name": img.name[strings.LastIndex(img.name, ":")+1:],
	}
	index, err := encode(typeIndex, object{"schemaVersion": 2, "mediaType": typeIndex, "manifests": []object{named}})
	if err != nil {
		return err
	}

	var tarball bytes.Buffer
	w := tar.NewWriter(&tarball)
	put := func(name string, data []byte) {
		if err == nil {
			err = w.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(data))})
		}
		if err == nil {
			_, err = w.Write(data)
		}
	}
	put("oci-layout", []byte(`{"imageLayoutVersion":"1.0.0"}`))
	put("index.json", index.data)
	for _, b := range []blob{manifest, config, layer} {
		put("blobs/sha256/"+b.hash(), b.data)
	}
	if err == nil {
		err = w.Close()
	}
	if err == nil {
		err = os.WriteFile(out+".part", tarball.Bytes(), 0o644)
	}
	if err == nil {
		err = os.Rename(out+".part", out)
	}
	return err
}

// layer returns a tar archive of the image's files and their parent directories.
func (img image) layer() ([]byte, error) {
	var buf bytes.Buffer
	w := tar.NewWriter(&buf)
	created := map[string]bool{".": true, "/": true}
	var addDir func(dir string, h tar.Header) error
	addDir = func(dir string, h tar.Header) error {
		if created[dir] {
			return nil
		}
		if err := addDir(path.Dir(dir), tar.Header{Mode: 0o755}); err != nil {
			return err
		}
		created[dir] = true
		h.Typeflag, h.Name = tar.TypeDir, dir+"/"
		return w.WriteHeader(&h)
	}
	if err := addDir("tmp", tar.Header{Mode: 0o1777}); err != nil {
		return nil, err
	}
	for _, d := range slices.Sorted(slices.Values(img.dirs)) {
		own := tar.Header{Mode: 0o750, Uid: img.user, Gid: img.user}
		if err := addDir(strings.TrimPrefix(path.Clean(d), "/"), own); err != nil {
			return nil, err
		}
	}
	for _, e := range slices.SortedFunc(slices.Values(img.files), func(a, b entry) int { return strings.Compare(a.dest, b.dest) }) {
		if err := addDir(path.Dir(e.dest), tar.Header{Mode: 0o755}); err != nil {
			return nil, err
		}
		if err := add(w, e); err != nil {
			return nil, err
		}
	}
	err := w.Close()
	return buf.Bytes(), err
}

func add(w *tar.Writer, e entry) error {
	f, err := os.Open(e.source)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	mode := int64(0o644)
	if info.Mode()&0o100 != 0 {
		mode = 0o755
	}
	if err := w.WriteHeader(&tar.Header{Name: e.dest, Mode: mode, Size: info.Size()}); err != nil {
		return err
	}
	_, err = io.Copy(w, f)
	return err
}
