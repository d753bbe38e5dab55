// Package reload keeps a value that is parsed from files, such as a certificate, up to date with those files.
//
// A [Value] starts no goroutine: [Value.Get] checks the files. They are opened by path each time, so the symbolic link
// swap with which Kubernetes updates a mounted Secret is detected like any other replacement.
//
//   - The value is replaced only when the contents of the files change. Callers may cache by its identity.
//   - If the files cannot be read or parsed, the last valid value stays in use and every check retries. This covers a
//     partly written file, and a certificate that is replaced before its key.
//   - Each change and each failure is reported once.
package reload
