package operations

// MaxBalancerBytes limits the JSON of an AlterBalancer. It has room for a Measurement with the longest names.
const MaxBalancerBytes = 512 << 10

// Measurement is the traffic of a cluster's clients, in bytes per second.
type Measurement struct {
	// Partitions holds the traffic that follows the leader, for at most MaxPartitionLoads partitions.
	Partitions []PartitionRate `json:"partitions"`
	// Fixed holds all other traffic, by broker.
	Fixed map[int32]int64 `json:"fixed"`
}

// PartitionRate is the traffic that goes to the leader of a partition.
type PartitionRate struct {
	Partition
	Rate int64 `json:"bytes_per_second"`
}

// TrafficPlan is the response to the action EvenTraffic.
type TrafficPlan struct {
	Brokers []BrokerTraffic `json:"brokers"`
	Moves   []LeaderMove    `json:"moves"`
	// Cause is a partition that alone keeps the busiest broker well above the others, or nil.
	Cause *PartitionRate `json:"cause"`
	// Unmovable counts the partitions with traffic that only the busiest broker may lead.
	Unmovable int `json:"unmovable"`
}

// BrokerTraffic is the traffic of a broker as measured, and as expected after the moves.
type BrokerTraffic struct {
	Broker int32 `json:"broker"`
	Before int64 `json:"bytes_per_second_before"`
	After  int64 `json:"bytes_per_second_after"`
}

// LeaderMove is a change of a partition's leader.
type LeaderMove struct {
	PartitionRate
	From int32 `json:"from"`
	To   int32 `json:"to"`
}
