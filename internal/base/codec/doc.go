// Package codec encodes and decodes the fields of stored and peer formats. Fixed-size integers are big-endian.
//
// A [Decoder] never panics or allocates, and is not safe for concurrent use. The slices that it returns alias its input.
package codec
