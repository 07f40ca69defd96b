package operations

// UsageSeconds is the period over which a broker averages the rates of a Usage.
const UsageSeconds = 4

// Usage is the response to DescribeUsage: the load that clients put on the broker that responds.
type Usage struct {
	// Rows may have the same names more than once. Their rates then add up.
	Rows []UsageRow `json:"rows"`
}

// UsageRow is the load of a client. Without a Topic, it covers all requests and responses in full. With a
// Topic, it covers those that produce to or fetch from the topic, and only the bytes of its records.
type UsageRow struct {
	User     string `json:"user,omitempty"`
	Client   string `json:"client_id,omitempty"`
	Address  string `json:"address,omitempty"`
	Topic    string `json:"topic,omitempty"`
	Software string `json:"software,omitempty"` // name and version

	BytesIn  float64 `json:"bytes_in_per_second"`
	BytesOut float64 `json:"bytes_out_per_second"`
	Requests float64 `json:"requests_per_second"`
	// Errors counts the requests that got at least one error code.
	Errors float64 `json:"errors_per_second"`
	// Throttled is the throttle time that quotas imposed. It is 1000 while the client waits.
	Throttled float64 `json:"throttle_ms_per_second"`
}

// These stand for names in a UsageRow.
const (
	// UsageOthers is the sum of the small clients for which the broker had no room.
	UsageOthers = "(others)"
	// UsageHidden is a topic that the user may not describe.
	UsageHidden = "(hidden)"
)
