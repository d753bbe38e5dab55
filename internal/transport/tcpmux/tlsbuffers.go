package tcpmux

import (
	"bytes"
	"crypto/tls"
	"io"
	"reflect"
	"runtime"
	"strings"
	"unsafe"
)

// privateTLSAccess enables the use of private fields of tls.Conn. Their names and types are checked at run time, but a
// Go release could change their meaning. Without it, connections only use more memory and CPU time.
var privateTLSAccess = isTestedGo(runtime.Version())

// isTestedGo reports whether releaseReadBuffers has been checked against a Go version's crypto/tls.
func isTestedGo(version string) bool {
	return strings.HasPrefix(version, "go1.26.") || strings.HasPrefix(version, "go1.27.")
}

// readBufferOffsets locates the private buffers into which a tls.Conn reads records and handshake messages. They keep
// their largest size for the life of the connection, which is 3.5 KiB after a handshake and over 16 KiB after a full
// record, and crypto/tls has no method to free them. A buffer that a Go release renames or retypes is left alone.
var readBufferOffsets = func() (offsets []uintptr) {
	for _, name := range []string{"rawInput", "hand"} {
		if f, ok := reflect.TypeFor[tls.Conn]().FieldByName(name); ok && len(f.Index) == 1 && f.Type == reflect.TypeFor[bytes.Buffer]() {
			offsets = append(offsets, f.Offset)
		}
	}
	return offsets
}()

// releaseReadBuffers frees the empty read buffers of a TLS connection. The handshake must be complete, and no Read may
// be in progress. Writes do not use these buffers.
func releaseReadBuffers(secure io.Reader) {
	conn, ok := secure.(*tls.Conn)
	if !ok || !privateTLSAccess {
		return
	}
	for _, offset := range readBufferOffsets {
		b := (*bytes.Buffer)(unsafe.Add(unsafe.Pointer(conn), offset)) //nolint:gosec // the field's type has been checked
		if b.Len() == 0 {
			*b = bytes.Buffer{}
		}
	}
}
