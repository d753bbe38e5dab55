package catalog

import (
	"encoding/json"
	"fmt"
	"time"
)

// A command that gains a field or changes its meaning needs a new version. The new version must not be proposed until
// all brokers support it (see versions.go). Validation rules are part of the meaning, because brokers that disagree on
// whether a command is valid would diverge.

// MaxCommandBytes is the maximum size of an encoded command. EncodeCommand fails for a larger one.
const MaxCommandBytes = 512 << 10

type commandEnvelope struct {
	Version int             `json:"version"`
	Kind    Kind            `json:"kind"`
	At      time.Time       `json:"at"`
	Command json.RawMessage `json:"command"`
}

// EncodeCommand encodes a command for the Raft log, with the proposer's current time as the command's timestamp.
func EncodeCommand(cmd Command, at time.Time) ([]byte, error) {
	raw, err := json.Marshal(cmd)
	if err != nil {
		return nil, fmt.Errorf("catalog: encode command %s: %w", cmd.kind(), err)
	}
	data, err := json.Marshal(commandEnvelope{Version: CommandVersion(cmd), Kind: cmd.kind(), At: at.UTC().Round(0), Command: raw})
	if err != nil {
		return nil, fmt.Errorf("catalog: encode command %s: %w", cmd.kind(), err)
	}
	if len(data) > MaxCommandBytes {
		return nil, fmt.Errorf("catalog: command %s has %d bytes, over the limit of %d", cmd.kind(), len(data), MaxCommandBytes)
	}
	return data, nil
}

// DecodeCommand decodes the output of EncodeCommand. It returns an *UnknownCommandError for an unknown kind,
// version or field, because a partly understood command must not be applied. It returns a *DamagedCommandError
// for malformed data.
func DecodeCommand(data []byte) (cmd Command, at time.Time, err error) {
	var env commandEnvelope
	if err := json.Unmarshal(data, &env); err != nil {
		return nil, time.Time{}, &DamagedCommandError{Err: err}
	}
	decodeFn := commandDecoders[env.Kind]
	switch {
	case env.Version < 1 || len(env.Command) == 0:
		return nil, time.Time{}, &DamagedCommandError{Err: fmt.Errorf("invalid version %d or kind %.40q", env.Version, env.Kind)}
	case decodeFn == nil || env.Version > max(1, latestVersions[env.Kind]):
		return nil, time.Time{}, &UnknownCommandError{Kind: env.Kind, Version: env.Version}
	}
	if cmd, err = decodeFn(env.Command); err != nil {
		return nil, time.Time{}, &UnknownCommandError{Kind: env.Kind, Version: env.Version, Err: err}
	}
	if want := CommandVersion(cmd); env.Version < want {
		return nil, time.Time{}, &DamagedCommandError{Err: fmt.Errorf("kind %q declares version %d but uses fields of version %d", env.Kind, env.Version, want)}
	}
	return cmd, env.At, nil
}

// commandDecoders has a decoder for each command that this release supports.
var commandDecoders = indexDecoders(
	decodeAs[FoundCluster],
	decodeAs[ImportStreams],
	decodeAs[FinishImport],
	decodeAs[SetSettings],
	decodeAs[CreateStream],
	decodeAs[UpdateStream],
	decodeAs[SealStream],
	decodeAs[ReportEnds],
	decodeAs[DeleteStream],
	decodeAs[ReserveOffsets],
	decodeAs[RegisterBroker],
	decodeAs[SetDraining],
	decodeAs[CordonBroker],
	decodeAs[RemoveBroker],
	decodeAs[SetTargets],
	decodeAs[ReportGroup],
	decodeAs[BeginMove],
	decodeAs[FinishMove],
	decodeAs[CancelMove],
	decodeAs[RecoverCluster],
	decodeAs[Finalize],
	decodeAs[AddGroups],
	decodeAs[PinShard],
	decodeAs[PinLeader],
	decodeAs[SetAutoRebalance],
	decodeAs[StartRebalance],
	decodeAs[FinishRebalance],
	decodeAs[CancelRebalance],
	decodeAs[StoreKafkaGroups],
	decodeAs[MergeRevocations],
	decodeAs[MergeSignOuts],
)

func decodeAs[C Command](raw json.RawMessage) (Command, error) {
	var c C
	if raw == nil {
		return c, nil
	}
	err := unmarshalStrict(raw, &c)
	return c, err
}

func indexDecoders(all ...func(json.RawMessage) (Command, error)) map[Kind]func(json.RawMessage) (Command, error) {
	out := make(map[Kind]func(json.RawMessage) (Command, error), len(all))
	for _, read := range all {
		zero, _ := read(nil) // decoding nil returns the zero command and cannot fail
		out[zero.kind()] = read
	}
	return out
}

// ApplyEncoded decodes a command and applies it as Apply does. An error means that the command could not be decoded
// (see DecodeCommand). The state is then unchanged, and the caller must stop applying commands, because other brokers
// may have applied this command.
func (s *State) ApplyEncoded(index uint64, data []byte) (*State, Result, error) {
	if index != 0 && index <= s.index {
		return s, Result{}, nil
	}
	cmd, at, err := DecodeCommand(data)
	if err != nil {
		return s, Result{}, fmt.Errorf("catalog: entry %d: %w", index, err)
	}
	next, result := s.Apply(index, cmd, at)
	return next, result, nil
}
