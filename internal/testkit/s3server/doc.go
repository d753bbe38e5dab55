// Package s3server runs SeaweedFS as an S3 server for tests. hack/prebuilt.sh installs it.
package s3server
