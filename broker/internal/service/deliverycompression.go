package service

// CompressionDirectory is a Directory that knows the compression setting of all its streams.
type CompressionDirectory interface {
	// CompressesDeliveries reports whether any stream has delivery compression.
	CompressesDeliveries() bool
}

// MayCompressDeliveries reports whether a client may find a stream with delivery compression. A relay learns a
// stream's settings only when the stream is first read.
func (s *Service) MayCompressDeliveries() bool {
	d, ok := s.Directory.(CompressionDirectory)
	return !ok || s.RelayID != "" || d.CompressesDeliveries()
}
