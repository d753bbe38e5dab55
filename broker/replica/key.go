package replica

import (
	"cmp"
	"encoding/hex"
	"fmt"
)

// ShardKey identifies a shard. A key is never reused, because a recreated stream has a new incarnation.
type ShardKey struct {
	Incarnation string // the stream's incarnation id: 32 lower-case hexadecimal digits
	Shard       uint32
}

// String returns "incarnation/shard".
func (k ShardKey) String() string { return fmt.Sprintf("%s/%d", k.Incarnation, k.Shard) }

const incarnationLen = 16

func (k ShardKey) incarnation() (out [incarnationLen]byte, err error) {
	b, err := hex.DecodeString(k.Incarnation)
	if err != nil || len(b) != len(out) || hex.EncodeToString(b) != k.Incarnation {
		return out, fmt.Errorf("replica: incarnation %q is not 32 hexadecimal digits", k.Incarnation)
	}
	return [incarnationLen]byte(b), nil
}

func keyOf(incarnation []byte, shard uint32) ShardKey {
	return ShardKey{Incarnation: hex.EncodeToString(incarnation), Shard: shard}
}

func compareKeys(a, b ShardKey) int {
	return cmp.Or(cmp.Compare(a.Incarnation, b.Incarnation), cmp.Compare(a.Shard, b.Shard))
}
