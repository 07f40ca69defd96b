package coordinator

import (
	"fmt"
	"log/slog"
	"time"

	"kserver/internal/clock"
	"kserver/internal/serial"
	"kserver/protocol/recordbatch"
)

// Defaults of Config.
const (
	DefaultWriteTimeout = 5 * time.Second
	DefaultLoaders      = 4
	DefaultMaxWaiting   = 1 << 16
)

// Config configures a Runtime.
type Config struct {
	// Topic is the internal topic's name, for logs and errors.
	Topic string
	// Storage is the log of the topic's partitions that this broker leads.
	Storage Storage
	// Codec compresses the batches, except transaction markers.
	Codec    recordbatch.Codec
	Clock    clock.Clock     // nil: clock.System
	Majority *clock.Majority // nil trusts Clock
	Timer    Timer           // required
	Logger   *slog.Logger
	// NewState returns the empty state of a partition, into which the log is replayed.
	NewState func(partition int32) State
	// WriteTimeout is how long a response waits for its writes before it fails with
	// REQUEST_TIMED_OUT, mapped by AppendError. Kafka: offsets.commit.timeout.ms for the group
	// coordinator. Default 5 s.
	WriteTimeout time.Duration
	// Loaders bounds the partitions loaded at the same time. Kafka:
	// group.coordinator.threads. Default 4.
	Loaders int
	// Background, if set, loads partitions sequentially and replaces the loader goroutines. Close
	// does not wait for it.
	Background serial.Executor
	// MaxWaiting limits the events per shard whose responses wait for the log. Further requests get
	// COORDINATOR_NOT_AVAILABLE. Timers and Runtime.Continue are exempt. Default 65536.
	MaxWaiting int
}

// EnsureDefaults sets unset fields to their defaults.
func (c *Config) EnsureDefaults() {
	if c.Clock == nil {
		c.Clock = clock.System
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.WriteTimeout == 0 {
		c.WriteTimeout = DefaultWriteTimeout
	}
	if c.Loaders == 0 {
		c.Loaders = DefaultLoaders
	}
	if c.MaxWaiting == 0 {
		c.MaxWaiting = DefaultMaxWaiting
	}
}

// Validate returns an error for the first invalid field.
func (c *Config) Validate() error {
	switch {
	case c.Topic == "":
		return fmt.Errorf("coordinator: Topic is empty")
	case c.Storage == nil, c.Timer == nil, c.NewState == nil:
		return fmt.Errorf("coordinator: Storage, Timer and NewState are required")
	case c.WriteTimeout < time.Millisecond:
		return fmt.Errorf("coordinator: WriteTimeout %v is below 1ms", c.WriteTimeout)
	case c.Loaders < 1:
		return fmt.Errorf("coordinator: Loaders %d is below 1", c.Loaders)
	case c.MaxWaiting < 1:
		return fmt.Errorf("coordinator: MaxWaiting %d is below 1", c.MaxWaiting)
	}
	return nil
}
