// Package objstore stores immutable objects in a directory or an S3 bucket.
//
// A key is "folder/name". An object is visible only when it is complete and durable. Stores are
// safe for concurrent use.
package objstore
