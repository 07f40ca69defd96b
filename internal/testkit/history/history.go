package history

// Partition names a partition of a topic.
type Partition struct {
	Topic string
	Index int32
}

// Record is a record as a client knows it. Value is unique in the history.
type Record struct {
	Partition Partition
	Offset    int64 // -1 if the producer did not learn it
	Value     string
}

// Outcome is the result of a transaction, as far as its producer knows.
type Outcome int8

// A transaction is Unknown until its client learns the result.
const (
	Unknown Outcome = iota
	Committed
	Aborted
)

// Txn is one transaction. A non-transactional record counts as a transaction with one write.
type Txn struct {
	// Producer names the client that ran the transaction. One producer's records keep their order
	// in a partition.
	Producer string
	// Group, if set, is the consumer group for which the transaction committed the offsets after
	// Reads.
	Group   string
	Reads   []Record
	Writes  []Record
	Outcome Outcome
	// CommitAsked is when the client requested the commit, in the unit of Poll.At; 0 if it never
	// did.
	CommitAsked int64
}

// Poll is the result of one poll of a read_committed consumer.
type Poll struct {
	// Reader identifies a consumer and its assignment. A consumer that is assigned a partition
	// again is a new reader.
	Reader  string
	At      int64 // when the poll returned
	Records []Record
}

// History holds the observations of all clients.
type History struct {
	Txns  []Txn  // in order for each producer
	Polls []Poll // in order for each reader
	// Final is the final log: all records of each partition that a read_committed consumer sees, in
	// offset order.
	Final map[Partition][]Record
	// Finished are the groups that have committed offsets up to the end of a topic, by group.
	Finished map[string]string
}

// Finding is a violation of a transactional guarantee.
type Finding struct {
	Kind string // one of the anomalies listed in the package comment
	Text string
}

func (f Finding) String() string { return f.Kind + ": " + f.Text }
