// Package planted has the bugs that the rooms of a cluster can be made to have with the build tag plantedbugs, to show
// that the simulation in cluster/sim finds them. The default build has none of them.
package planted

// Bug is one of them.
type Bug int32

// The bugs. Each breaks one rule.
const (
	None Bug = iota

	// Replicas.
	LeaderCommitsAlone // what is committed is on all replicas in sync
	AckedByOne         // acks=all waits for all replicas in sync
	ReadsAhead         // consumers see what is committed
	LeaverNotAwaited   // who leaves the ISR counts until the controller has agreed
	DivergenceIgnored  // a follower is told where its log differs from its leader's
	CutToWatermark     // a follower cuts off only what its leader does not have
	LatestTooEarly     // a new leader names no latest offset before it knows what is committed
	FetchesUnsynced    // a follower says that it has what it has synced
	JoinerNotAwaited   // who may be in the ISR already counts
	AnyoneJoins        // who joins the ISR has all that is committed

	// Metadata.
	AnyoneLeads      // who leads was in sync
	FencedLeads      // who leads is there
	LeaderEpochKept  // each leader has an epoch of its own
	PublishedTooSoon // a node that comes back does nothing before it knows what has changed
	MetadataUnsynced // a controller has synced the metadata that it confirms
	EmptyDiskVotes   // who votes has what it once confirmed
	CutLogVotes      // also when its log was damaged

	// Transactions.
	MarkersNotAwaited  // a transaction begins when the one before has all its markers
	EpochKept          // each transaction has an epoch of its own
	FencedCommits      // what a producer leaves behind is aborted
	AnsweredTooSoon    // producers are answered when the decision is on the disks
	PartitionForgotten // the coordinator knows every partition that is written to
	MarkersOnce        // a marker is sent until its partition has taken it
	DecisionForgotten  // a new coordinator ends what the one before has decided
	ReadsOpen          // read_committed consumers wait for the end of a transaction
	AbortsUntold       // and are told what was aborted
	OffsetsAtOnce      // offsets of a transaction count when it is committed

	// Groups.
	GivenTwice   // a partition has one owner at a time
	TaskTwice    // and a task of a streams group, too
	TakenAndLost // what a share group has accepted is stored before that is confirmed

	Count // of the bugs, with None
)
