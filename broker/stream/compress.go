package stream

import (
	"felix.dev/felix/broker/bufpool"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/transport/framezip"
)

// compressedShape compresses the event frames of another shape.
type compressedShape struct{ plain Shape }

func (s compressedShape) Append(dst []byte, f *Frame) ([]byte, error) {
	scratch := bufpool.Take(min(f.Records.Size()+minChunkBytes, wire.MaxPayload))
	defer scratch.Give()
	frames, err := s.plain.Append(scratch.B[:0], f)
	if err != nil {
		return nil, err
	}
	return framezip.Append(dst, frames)
}

// SetCompression changes Config.Compress. Running subscriptions use the new setting from their next write.
func (s *Shard) SetCompression(on bool) { s.compress.Store(on) }

// Compresses returns the current Config.Compress.
func (s *Shard) Compresses() bool { return s.compress.Load() }

// syncCompression updates the subscription's encoding and reports whether it is compressed. The encoding is compressed
// only if the shard enables compression and the subscription opted in.
func (s *Subscription) syncCompression() bool {
	want := s.opts.Compressed && s.shard.compress.Load()
	if want == s.compressed {
		return want
	}
	if s.encodings != nil {
		s.shard.shapes.release(s.encodings)
	}
	s.compressed, s.encodings = want, nil
	if want {
		s.encodings = s.shard.shapes.acquire(compressedShape{s.opts.EffectiveShape()})
	}
	return want
}
