package operations

import (
	"encoding/json"
	"time"
)

// UsageSeconds is the period over which a broker averages the rates of a Usage.
const UsageSeconds = 4

// DescribeUsage holds the arguments of that request.
type DescribeUsage struct {
	View UsageView `json:"view,omitempty"`
	// Topic limits ViewPartitions to one topic.
	Topic string `json:"topic,omitempty"`
}

// UsageView selects the fields of a Usage.
type UsageView string

// The views.
const (
	ViewClients    UsageView = ""           // Rows
	ViewBrokers    UsageView = "brokers"    // Brokers, and the Rows of throttled clients
	ViewPartitions UsageView = "partitions" // Brokers and Partitions
	ViewBatches    UsageView = "batches"    // the Rows that have Batches
	ViewPast       UsageView = "past"       // Past and PastSince
)

// Usage is the response to DescribeUsage: the load that clients put on the broker that responds.
type Usage struct {
	// Rows may have the same names more than once. Their rates then add up.
	Rows []UsageRow `json:"rows"`
	// Brokers has one element in the response of a broker.
	Brokers []BrokerLoad `json:"brokers,omitempty"`
	// Partitions lists those with traffic, the busiest first.
	Partitions []PartitionLoad `json:"partitions,omitempty"`
	// Past is complete from PastSince on. Like Rows, it may repeat names.
	Past      []PastLoad `json:"past,omitempty"`
	PastSince time.Time  `json:"past_since,omitzero"`
}

// UsageRow is the load of a client. Without a Topic, it covers all requests and responses in full. With a
// Topic, it covers those that produce to or fetch from the topic, and only the bytes of its records.
type UsageRow struct {
	User     string `json:"user,omitempty"`
	Client   string `json:"client_id,omitempty"`
	Address  string `json:"address,omitempty"`
	Topic    string `json:"topic,omitempty"`
	Software string `json:"software,omitempty"` // name and version
	// Broker is set by the client that collects the rows.
	Broker json.Number `json:"broker,omitempty"`

	BytesIn  float64 `json:"bytes_in_per_second"`
	BytesOut float64 `json:"bytes_out_per_second"`
	// BytesOutNoRack is the part of a topic's BytesOut that a broker with a rack sent to consumers without client.rack.
	BytesOutNoRack float64 `json:"bytes_out_without_rack_per_second,omitempty"`
	Requests       float64 `json:"requests_per_second"`
	// Errors counts the requests that got at least one error code.
	Errors float64 `json:"errors_per_second"`
	// Throttled is the throttle time that quotas imposed. It is 1000 while the client waits.
	Throttled float64 `json:"throttle_ms_per_second"`
	// Batches is set only with a Topic.
	Batches Batches `json:"batches,omitzero"`
}

// These stand for names in a UsageRow.
const (
	// UsageOthers is the sum of the small clients for which the broker had no room.
	UsageOthers = "(others)"
	// UsageHidden is a topic that the user may not describe.
	UsageHidden = "(hidden)"
)
