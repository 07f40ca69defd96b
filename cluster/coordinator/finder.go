package coordinator

import (
	"encoding/base64"
	"strconv"
	"strings"

	"kserver/protocol"
)

// KeyType says what kind of coordinator FindCoordinator looks for.
type KeyType int8

// The key types of FindCoordinator v6 (KIP-932 added the last).
const (
	KeyGroup       KeyType = 0
	KeyTransaction KeyType = 1
	KeyShare       KeyType = 2
)

// Endpoint is a broker's address on one listener.
type Endpoint struct {
	NodeID int32
	Host   string
	Port   int32
}

// Directory is the cluster metadata that Finder needs. The metadata image implements it through an
// adapter. Methods may be called concurrently and must not block.
type Directory interface {
	// Partitions is the number of partitions of topic, 0 if it does not exist.
	Partitions(topic string) int32
	// Leader returns the endpoint of the partition's leader on the named listener, or false if there
	// is none.
	Leader(topic string, partition int32, listener string) (Endpoint, bool)
	// Create creates an internal topic unless it exists or its creation is
	// under way, and calls done once the outcome is visible in the Directory,
	// on any goroutine, possibly before it returns.
	Create(topic string, done func(error))
}

// Finder serves FindCoordinator: it maps a key to its partition and returns the partition's leader.
// Its fields are set once, before use.
type Finder struct {
	Directory Directory
	// Topics holds the internal topic of each key type that is served.
	Topics map[KeyType]string
}

// Find looks up the coordinator of each key and calls reply once, with one result per key. reply
// runs on the caller's goroutine unless the internal topic must be created first. The error codes
// are INVALID_REQUEST for an unknown key type or a malformed share partition key, and
// COORDINATOR_NOT_AVAILABLE while the topic or the partition's leader is missing.
func (f *Finder) Find(kind KeyType, keys []string, listener string, reply func([]Found)) {
	topic, served := f.Topics[kind]
	if !served {
		reply(NotFound(keys, protocol.InvalidRequest))
		return
	}
	if f.Directory.Partitions(topic) > 0 {
		reply(f.lookup(kind, topic, keys, listener))
		return
	}
	f.Directory.Create(topic, func(error) { reply(f.lookup(kind, topic, keys, listener)) })
}

// Found is the coordinator of one key. Endpoint is {-1, "", -1} unless Code
// is NONE.
type Found struct {
	Key      string
	Code     protocol.ErrorCode
	Endpoint Endpoint
}

// noEndpoint is the endpoint that Kafka returns with an error.
var noEndpoint = Endpoint{NodeID: -1, Port: -1}

func (f *Finder) lookup(kind KeyType, topic string, keys []string, listener string) []Found {
	n := f.Directory.Partitions(topic)
	if n <= 0 {
		return NotFound(keys, protocol.CoordinatorNotAvailable)
	}
	out := make([]Found, len(keys))
	for i, key := range keys {
		out[i] = Found{Key: key, Endpoint: noEndpoint}
		if kind == KeyShare && !isSharePartition(key) {
			out[i].Code = protocol.InvalidRequest
			continue
		}
		ep, ok := f.Directory.Leader(topic, protocol.CoordinatorPartition(key, n), listener)
		if !ok {
			out[i].Code = protocol.CoordinatorNotAvailable
			continue
		}
		out[i].Endpoint = ep
	}
	return out
}

// isSharePartition reports whether key has the form group:topicID:partition. The group id may
// contain colons.
func isSharePartition(key string) bool {
	parts := strings.Split(key, ":")
	n := len(parts)
	if n < 3 || key[0] == ':' {
		return false
	}
	id, err := base64.RawURLEncoding.DecodeString(parts[n-2])
	index, indexErr := strconv.ParseInt(parts[n-1], 10, 32)
	return err == nil && len(id) == 16 && indexErr == nil && index >= 0
}

// NotFound returns a result with the given error code for every key.
func NotFound(keys []string, code protocol.ErrorCode) []Found {
	out := make([]Found, len(keys))
	for i, key := range keys {
		out[i] = Found{Key: key, Code: code, Endpoint: noEndpoint}
	}
	return out
}
