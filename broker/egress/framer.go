package egress

import (
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// Framer is a Writer that has frames of its own before and after the records.
type Framer interface {
	// Preamble returns the next frames that precede the records, or nothing after the last. It may block.
	Preamble() ([]byte, error)
	// LastFrame returns the message that reports an end, or nil for that of a subscription.
	LastFrame(stream.End) wire.Message
}

// start is the first run of a feeder.
func (f *feeder) start() {
	for framer, more := f.w.(Framer); more; {
		frames, err := framer.Preamble()
		if err != nil {
			f.leave(f.finish(f.cut(stream.EndFailed, err)))
			return
		}
		if err := f.write(frames); err != nil {
			f.leave(f.finish(f.explain(err)))
			return
		}
		more = len(frames) > 0
	}
	f.run()
}

func (f *feeder) lastFrame(e stream.End) wire.Message {
	if m := f.sub.StopError(e.Reason); m != nil {
		return m
	}
	if framer, ok := f.w.(Framer); ok {
		return framer.LastFrame(e)
	}
	return nil
}
