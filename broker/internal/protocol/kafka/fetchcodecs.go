package kafka

import (
	"strings"

	"felix.dev/felix/broker/internal/base/batchzip"
)

// Values of Config.FetchCompression.
const (
	FetchCompressionAuto   = "auto"
	FetchCompressionAlways = "always"
	FetchCompressionNever  = "never"
)

// minZstdFetchVersion is the first version of Fetch whose responses may contain Zstandard.
const minZstdFetchVersion = 10

// codecSet has one bit for each batchzip.Codec.
type codecSet uint8

const allCodecs codecSet = 1<<batchzip.Gzip | 1<<batchzip.Snappy | 1<<batchzip.LZ4 | 1<<batchzip.Zstd

func (s codecSet) has(c batchzip.Codec) bool { return s&(1<<c) != 0 }

// codecsOf returns the codecs that are a standard part of the client software that ApiVersions names. The protocol does
// not negotiate codecs, and other clients need optional packages for them.
func codecsOf(name, version string) codecSet {
	switch {
	case name == "apache-kafka-java", name == "kgo", name == "sarama", strings.HasPrefix(name, "confluent-kafka-"):
		return allCodecs
	case name == "librdkafka", strings.Contains(version, "-rdkafka-"): // zlib and libzstd are build options
		return 1<<batchzip.Snappy | 1<<batchzip.LZ4
	}
	return 0
}

// fetchCodecs returns the codecs that a response to a Fetch request of the given version may contain.
func (c *conn) fetchCodecs(version int16) codecSet {
	codecs := c.codecs
	switch c.srv.cfg.FetchCompression {
	case FetchCompressionAlways:
		codecs = allCodecs
	case FetchCompressionNever:
		codecs = 0
	}
	if version < minZstdFetchVersion {
		codecs &^= 1 << batchzip.Zstd
	}
	return codecs
}
