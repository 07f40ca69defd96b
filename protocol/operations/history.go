package operations

import "time"

// A broker samples its metrics every HistoryInterval, and keeps the samples for HistoryLength.
const (
	HistoryInterval = 5 * time.Second
	HistoryLength   = time.Hour
)

// DescribeHistory holds the arguments of that request.
type DescribeHistory struct {
	// Topic limits the History to the BytesIn and BytesOut of one topic.
	Topic string `json:"topic,omitempty"`
}

// History is the response to DescribeHistory: the recent metrics of the broker that responds. It is lost
// when the broker stops. All series have the same length.
type History struct {
	Broker int32 `json:"broker"`
	// End is the time of the newest sample.
	End time.Time `json:"end"`

	// These rates are per second. BytesIn and BytesOut count record batches from and to clients.
	BytesIn  Series `json:"bytes_in"`
	BytesOut Series `json:"bytes_out"`
	Records  Series `json:"records"`
	Requests Series `json:"requests"`
	// These quantiles are in seconds: of Produce requests, and of disk syncs.
	ProduceP50 Series `json:"produce_p50"`
	ProduceP99 Series `json:"produce_p99"`
	SyncP99    Series `json:"sync_p99"`

	Cores       Series `json:"cores"`  // CPU cores in use
	Memory      Series `json:"memory"` // resident bytes
	Connections Series `json:"connections"`
}

// Series has one value for each HistoryInterval, the newest last.
type Series []float32

// NoSample stands in a Series for an interval in which there was nothing to measure.
const NoSample = -1
