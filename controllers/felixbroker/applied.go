package felixbroker

import (
	"crypto/sha256"
	"encoding/json"
	"sync"

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// appliedState records a digest of each object that this process last applied for each FelixBroker.
type appliedState struct {
	mu      sync.Mutex // guards the fields below; not held during I/O
	digests map[types.UID]map[string][sha256.Size]byte
	// generations is the generation of each FelixBroker's StatefulSet after this process last applied it.
	generations map[types.UID]int64
}

func newAppliedState() *appliedState {
	return &appliedState{digests: map[types.UID]map[string][sha256.Size]byte{}, generations: map[types.UID]int64{}}
}

func (s *appliedState) recordGeneration(broker types.UID, generation int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.generations[broker] = generation
}

// hasNewer reports whether this process has applied a StatefulSet generation later than the given one. If so, the
// informer cache is stale.
func (s *appliedState) hasNewer(broker types.UID, generation int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.generations[broker] > generation
}

// matches reports whether object equals the version that this process last applied.
func (s *appliedState) matches(broker types.UID, object client.Object) bool {
	sum, ok := digestOf(object)
	s.mu.Lock()
	defer s.mu.Unlock()
	last, known := s.digests[broker][kindAndName(object)]
	return ok && known && last == sum
}

func (s *appliedState) record(broker types.UID, object client.Object) {
	sum, ok := digestOf(object)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.digests[broker] == nil {
		s.digests[broker] = map[string][sha256.Size]byte{}
	}
	if ok {
		s.digests[broker][kindAndName(object)] = sum
	}
}

func (s *appliedState) forget(broker types.UID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.digests, broker)
	delete(s.generations, broker)
}

func kindAndName(object client.Object) string {
	return object.GetObjectKind().GroupVersionKind().Kind + "/" + object.GetName()
}

// digestOf hashes an object, so that the private keys in Secrets need not be retained for comparison.
func digestOf(object client.Object) ([sha256.Size]byte, bool) {
	text, err := json.Marshal(object)
	return sha256.Sum256(text), err == nil
}
