package operations

import "time"

const (
	// LoadWindow is the period over which a broker averages its BrokerLoad.
	LoadWindow = 30 * time.Second
	// A broker adds up the load of its users for each PastInterval, and keeps the sums for PastLength.
	PastInterval = 10 * time.Minute
	PastLength   = 24 * time.Hour
	// MaxPartitionLoads is how many partitions a broker names in one response.
	MaxPartitionLoads = 1000
)

// BrokerLoad is the recent traffic of a broker, and where its producers' time went.
type BrokerLoad struct {
	Broker int32 `json:"broker"`
	// Traffic is nil until the broker has run for a HistoryInterval.
	Traffic *Traffic `json:"traffic"`
	// Produce is nil if there was no Produce request.
	Produce *ProduceTime `json:"produce"`
	// Sync is the duration of a group commit in the slowest log directory.
	Sync Mean `json:"disk_sync,omitzero"`
	// Followers has the time that each follower took to receive and sync this broker's records.
	Followers map[int32]Mean `json:"followers,omitempty"`
	// CPU is nil if the broker's kernel does not show how long it waits for a CPU.
	CPU *CPUShortage `json:"cpu_shortage,omitempty"`
}

// CPUShortage is the time for which a lack of CPU delayed the clients of a broker.
type CPUShortage struct {
	Seconds float64 `json:"seconds"`
	// Evidence says what the broker saw in the last of those seconds.
	Evidence string `json:"evidence,omitempty"`
}

// Traffic is the rate of record bytes from producers and to consumers.
type Traffic struct {
	BytesIn  float64 `json:"bytes_in_per_second"`
	BytesOut float64 `json:"bytes_out_per_second"`
}

// Bytes returns the rate of both directions.
func (t Traffic) Bytes() float64 { return t.BytesIn + t.BytesOut }

// Plus returns the sum of two rates.
func (t Traffic) Plus(u Traffic) Traffic {
	return Traffic{t.BytesIn + u.BytesIn, t.BytesOut + u.BytesOut}
}

// ProduceTime splits the mean time of a Produce request, with the names of Kafka's RequestMetrics.
type ProduceTime struct {
	QueueMs    float64 `json:"queue_ms"`    // waiting for an event loop, a worker or a coordinator
	LocalMs    float64 `json:"local_ms"`    // the leader's append and sync
	RemoteMs   float64 `json:"remote_ms"`   // waiting for the followers after that
	ThrottleMs float64 `json:"throttle_ms"` // the pause that a quota imposes after the response
}

// Mean is the mean of Count durations. It is unknown if Count is 0.
type Mean struct {
	Ms    float64 `json:"mean_ms"`
	Count int64   `json:"count"`
}

// PartitionLoad is the traffic of a partition on one broker in the last HistoryInterval.
type PartitionLoad struct {
	Topic string `json:"topic"`
	// Partition is -1 if Topic is UsageHidden or UsageOthers.
	Partition int32 `json:"partition"`
	Broker    int32 `json:"broker"`
	Traffic
	// BytesOutInRack is the part of BytesOut for consumers that read in this broker's rack whichever replica leads.
	BytesOutInRack float64 `json:"bytes_out_in_rack_per_second,omitempty"`
}

// UserTotals is the size of a user's requests and responses, and the time that its connections were throttled.
type UserTotals struct {
	BytesIn   int64         `json:"bytes_in"`
	BytesOut  int64         `json:"bytes_out"`
	Throttled time.Duration `json:"throttle_ns"`
}

// Bytes returns the size of both directions.
func (t UserTotals) Bytes() int64 { return t.BytesIn + t.BytesOut }

// Plus returns t + u.
func (t UserTotals) Plus(u UserTotals) UserTotals {
	return UserTotals{t.BytesIn + u.BytesIn, t.BytesOut + u.BytesOut, t.Throttled + u.Throttled}
}

// Minus returns t - u.
func (t UserTotals) Minus(u UserTotals) UserTotals {
	return UserTotals{t.BytesIn - u.BytesIn, t.BytesOut - u.BytesOut, t.Throttled - u.Throttled}
}

// PastLoad is the load of a user, or of UsageOthers, in the PastInterval that begins at Start.
type PastLoad struct {
	Start time.Time `json:"start"`
	User  string    `json:"user"`
	UserTotals
}
