package txn

import (
	"fmt"
	"log/slog"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/engine"
	"kserver/internal/clock"
	"kserver/internal/serial"
)

// Defaults for Config. They match Kafka's where Kafka has the setting.
const (
	DefaultPartitions     = 50
	DefaultMaxTimeout     = 15 * time.Minute
	DefaultIDExpiration   = 7 * 24 * time.Hour
	DefaultAbortInterval  = 10 * time.Second
	DefaultExpiryInterval = time.Hour
	DefaultAddWait        = 100 * time.Millisecond
	DefaultMaxIDs         = 100_000
)

// Config configures the transaction coordinator. The comment of each field names Kafka's property.
type Config struct {
	// Partitions is transaction.state.log.num.partitions. It applies until SetPartitions gives the
	// topic's real partition count.
	Partitions int32
	// MaxTimeout is transaction.max.timeout.ms: the longest timeout that a producer may ask for.
	MaxTimeout time.Duration
	// IDExpiration is transactional.id.expiration.ms: how long an idle transactional id is remembered.
	IDExpiration time.Duration
	// AbortInterval is transaction.abort.timed.out.transaction.cleanup.interval.ms.
	AbortInterval time.Duration
	// ExpiryInterval is transaction.remove.expired.transaction.cleanup.interval.ms.
	ExpiryInterval time.Duration
	// AddWait is add.partitions.to.txn.retry.backoff.max.ms: how long a request that adds partitions
	// waits for the markers of the previous transaction. A negative value disables the wait.
	AddWait time.Duration
	// MaxWaiting is coordinator.Config.MaxWaiting.
	MaxWaiting int
	// MaxIDs limits the transactional ids on this broker. At the limit, ids that have been idle for an
	// hour expire early, and then idle ids of the users that have the most. Kafka has no limit.
	MaxIDs int

	// Storage is the log of __transaction_state. Required.
	Storage coordinator.Storage
	// Cluster is required.
	Cluster    Cluster
	Timer      coordinator.Timer // required
	Clock      clock.Clock       // nil: the system's
	Majority   *clock.Majority   // nil trusts Clock
	Background serial.Executor   // see coordinator.Config
	Logger     *slog.Logger
}

// Cluster is the coordinator's interface to the other brokers and the metadata. Its methods may be
// called from any goroutine and do not block.
type Cluster interface {
	// FeatureLevel is the finalized level of transaction.version.
	FeatureLevel() int16
	// Promoted reports whether a promotion has completed.
	Promoted(Promotion) bool
	// NewProducerID allocates an unused producer id. done is called once, possibly before it returns.
	NewProducerID(done func(id int64, err error))
	// Leader returns the leader of a partition, or -1 if it has none. exists is false if the partition
	// does not exist.
	Leader(engine.TopicPartition) (broker int32, exists bool)
	// WriteMarkers sends a request to a broker, which may be this one. done is called once, possibly
	// before it returns.
	WriteMarkers(broker int32, req *kmsg.WriteTxnMarkersRequest, done func(*kmsg.WriteTxnMarkersResponse, error))
}

// EnsureDefaults fills in what is unset.
func (c *Config) EnsureDefaults() {
	set := func(d *time.Duration, value time.Duration) {
		if *d == 0 {
			*d = value
		}
	}
	set(&c.MaxTimeout, DefaultMaxTimeout)
	set(&c.IDExpiration, DefaultIDExpiration)
	set(&c.AbortInterval, DefaultAbortInterval)
	set(&c.ExpiryInterval, DefaultExpiryInterval)
	set(&c.AddWait, DefaultAddWait)
	if c.Partitions == 0 {
		c.Partitions = DefaultPartitions
	}
	if c.MaxIDs == 0 {
		c.MaxIDs = DefaultMaxIDs
	}
	if c.Clock == nil {
		c.Clock = clock.System
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
}

// Validate returns an error for the first invalid field, using Kafka's property name.
func (c *Config) Validate() error {
	const longest = math.MaxInt32 * time.Millisecond
	switch {
	case c.Storage == nil, c.Cluster == nil, c.Timer == nil:
		return fmt.Errorf("txn: Storage, Cluster and Timer are required")
	case c.Partitions < 1:
		return fmt.Errorf("transaction.state.log.num.partitions: %d must be at least 1", c.Partitions)
	case c.MaxTimeout < time.Millisecond || c.MaxTimeout > longest:
		return fmt.Errorf("transaction.max.timeout.ms: %d is out of range", c.MaxTimeout.Milliseconds())
	case c.IDExpiration < time.Millisecond:
		return fmt.Errorf("transactional.id.expiration.ms: %d must be at least 1", c.IDExpiration.Milliseconds())
	case c.AbortInterval < time.Millisecond:
		return fmt.Errorf("transaction.abort.timed.out.transaction.cleanup.interval.ms: %v must be at least 1 ms", c.AbortInterval)
	case c.ExpiryInterval < time.Millisecond:
		return fmt.Errorf("transaction.remove.expired.transaction.cleanup.interval.ms: %v must be at least 1 ms", c.ExpiryInterval)
	case c.MaxIDs < 1:
		return fmt.Errorf("txn: MaxIDs %d must be at least 1", c.MaxIDs)
	}
	return nil
}
