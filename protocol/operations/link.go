package operations

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// LinkSettings is what an operator chooses about a cluster link. Patterns are regular expressions that match a whole name.
type LinkSettings struct {
	// Source lists the source's addresses, for plaintext without a login. SourceConfig instead names a client properties
	// file in cluster.link.config.dir on the brokers, which has the addresses too.
	Source       []string `json:"source,omitzero"`
	SourceConfig string   `json:"source_config,omitempty"`
	// Topics and ExcludeTopics select the topics that get a mirror. A change does not end existing mirrors,
	// but a promotion of all topics cuts an excluded mirror as a failover does.
	Topics        []string `json:"topics"`
	ExcludeTopics []string `json:"exclude_topics,omitzero"`
	// Groups and ExcludeGroups select the groups whose offsets are copied. Without Groups, all are.
	Groups        []string `json:"groups,omitzero"`
	ExcludeGroups []string `json:"exclude_groups,omitzero"`
	ACLs          bool     `json:"acls,omitempty"`
	// Forward selects the mirrors that accept records, and pass them to the source.
	Forward []string `json:"forward,omitzero"`
	// Rate limits the bytes per second that each broker reads from the source. 0 is no limit.
	Rate int64 `json:"rate,omitempty"`
	// ReplicationFactor and Configs apply to new mirrors. The default factor is the source's, as far as there
	// are brokers, and at least default.replication.factor.
	ReplicationFactor int16             `json:"replication_factor,omitempty"`
	Configs           map[string]string `json:"configs,omitzero"`
	// StartMs is the record timestamp at which new mirrors begin, unless they are compacted. 0 is the source's start.
	StartMs int64 `json:"start_ms,omitempty"`
	// SkipDeleted selects the mirrors that continue when the source has deleted records before they were copied.
	// The topics that Kafka Streams purges always do.
	SkipDeleted []string `json:"skip_deleted,omitzero"`
	// Failback lets a local topic become a mirror in place, if the source is a kserver cluster that has promoted its
	// own mirror of that topic, and the topic has had no record since.
	Failback bool `json:"failback,omitempty"`
}

// LinkAction is what an AlterLink request does.
type LinkAction string

// The values of LinkAction.
const (
	LinkCreate   LinkAction = "create"
	LinkAlter    LinkAction = "alter" // replaces all settings
	LinkPause    LinkAction = "pause"
	LinkResume   LinkAction = "resume"
	LinkPromote  LinkAction = "promote"
	LinkFailover LinkAction = "failover"
	LinkVerified LinkAction = "verified" // ends MirrorPartition.Unverified
	LinkDelete   LinkAction = "delete"   // refused while the link has mirrors that are not promoted
)

// AlterLink is the request that changes a link. A promotion or failover has begun when it returns, and completes by itself.
type AlterLink struct {
	Action LinkAction `json:"action"`
	Name   string     `json:"name"`
	// Settings is for LinkCreate and LinkAlter.
	Settings *LinkSettings `json:"settings,omitempty"`
	// Topics has the patterns of the mirrors to promote or fail over. Without any, all are, and the link ends.
	Topics       []string `json:"topics,omitzero"`
	ValidateOnly bool     `json:"validate_only,omitempty"`
	// Verified is for LinkVerified.
	Verified []VerifiedPartition `json:"verified,omitzero"`
}

// VerifiedPartition was found equal to its source. Doubts is MirrorPartition.Doubts from before the comparison.
type VerifiedPartition struct {
	Partition
	Doubts int64 `json:"doubts"`
}

const (
	// MaxLinkBytes limits the JSON of an AlterLink request.
	MaxLinkBytes = 16 << 10
	// LinkTimeout is the longest that a broker works on a request about links.
	LinkTimeout = 25 * time.Second
)

// LinkAltered is the response to AlterLink.
type LinkAltered struct {
	// Topics are those that the link will mirror, or that are being promoted or are promoted already.
	Topics    []string     `json:"topics,omitzero"`
	NotCopied List[Reason] `json:"not_copied"`
	// Obstacles, if there are any, say why a promotion was refused. No mirror has changed its state then.
	Obstacles List[Reason] `json:"obstacles"`
}

// Reason is a sentence about a topic, a group, both, or neither. The sentence itself names none.
type Reason struct {
	Topic  string `json:"topic,omitempty"`
	Group  string `json:"group,omitempty"`
	Reason string `json:"reason"`
}

// Summarize returns a line for each reason, after its subject. Of the reasons that end in the same clause, it shows the first
// few and counts the others.
func Summarize(reasons List[Reason]) (lines []string) {
	const shown = 10
	var endings []string
	alike := map[string][]string{}
	for _, r := range reasons.Items {
		line, clauses := r.Reason, strings.Split(r.Reason, ": ")
		if r.Topic != "" {
			line = "topic " + r.Topic + ": " + line
		}
		if r.Group != "" {
			line = "group " + r.Group + ": " + line
		}
		ending := clauses[len(clauses)-1]
		if alike[ending] == nil {
			endings = append(endings, ending)
		}
		alike[ending] = append(alike[ending], line)
	}
	for _, ending := range endings {
		run := alike[ending]
		if len(run) > shown {
			run = append(run[:shown], fmt.Sprintf("%d more like these", len(run)-shown))
		}
		lines = append(lines, run...)
	}
	if more := reasons.Total - len(reasons.Items); more > 0 {
		lines = append(lines, fmt.Sprintf("%d more, not shown", more))
	}
	return lines
}

// DescribeLinks is the request for the status of links.
type DescribeLinks struct {
	// Name selects one link. Partitions asks for MirrorStatus.Partitions.
	Name       string `json:"name,omitempty"`
	Partitions bool   `json:"partitions,omitempty"`
	// PromotedFrom is a cluster id. It asks for Links.Promoted instead of the links.
	PromotedFrom string `json:"promoted_from,omitempty"`
}

// Links is the response to DescribeLinks.
type Links struct {
	Links    []LinkStatus    `json:"links"`
	Promoted []PromotedTopic `json:"promoted,omitzero"`
}

// PromotedTopic is a topic that was a mirror. Its link may have been deleted.
type PromotedTopic struct {
	Topic    string  `json:"topic"`
	SourceID string  `json:"source_id"`
	Cuts     []int64 `json:"cuts"`
	// Late means that it began at LinkSettings.StartMs.
	Late bool `json:"late,omitempty"`
	// StoppedMs is when it stopped copying, in Unix milliseconds.
	StoppedMs int64 `json:"stopped_ms"`
}

// Unknown stands for an offset, a lag or an age that is not known.
const Unknown = -1

// LinkState says whether a link copies.
type LinkState string

// The values of LinkState.
const (
	LinkActive LinkState = "active"
	LinkPaused LinkState = "paused"
	LinkEnded  LinkState = "ended" // by a promotion or failover of all topics: it only watches the source for further records
)

// MirrorState is the state of a mirror topic.
type MirrorState string

// The values of MirrorState, in the order in which a mirror passes them. A promotion and a failover take the same steps.
const (
	Mirroring      MirrorState = "mirroring"
	MirrorStopping MirrorState = "stopping" // the leaders stop fetching, and replicate what they have
	MirrorSealing  MirrorState = "sealing"  // the cuts are stored; the leaders abort open transactions
	MirrorPromoted MirrorState = "promoted" // an ordinary topic
)

// MirrorLag says how far mirrors are behind their source. A sum is Unknown if one of its parts is.
type MirrorLag struct {
	// Records counts the offsets that were missing at the last contact.
	Records int64 `json:"lag_records"`
	// Ms is how long ago the mirror was last known to have all that the source had. It is 0 while it has all.
	Ms int64 `json:"lag_ms"`
	// ContactMs is the age of the source's last response.
	ContactMs int64 `json:"contact_ms"`
}

// MirrorTraffic says how records reach the source of a mirror.
type MirrorTraffic struct {
	// Forwarded and Direct count the offsets that came through this cluster, and the others. They add up the counters of the brokers that
	// respond, so they fall when one stops. A forwarded batch whose response was lost counts as direct.
	Forwarded int64 `json:"forwarded_records"`
	Direct    int64 `json:"direct_records"`
	// QuietMs is for how long no partition is known to have had a direct record, or Unknown.
	QuietMs int64 `json:"quiet_ms"`
	// Recent is nil while the leader of any partition cannot tell.
	Recent *RecentTraffic `json:"recent,omitempty"`
}

// RecentTraffic is what the present leaders of a mirror have seen since it forwards.
type RecentTraffic struct {
	// The rates are records per second over the last five to ten seconds, or Unknown.
	ForwardedRate float64 `json:"forwarded_per_second"`
	DirectRate    float64 `json:"direct_per_second"`
	// WatchedMs is for how long all partitions have been watched. LastDirectMs is how long ago the link last found a direct
	// record, or Unknown if there was none in that time.
	WatchedMs    int64 `json:"watched_ms"`
	LastDirectMs int64 `json:"last_direct_ms"`
}

// LinkStatus describes a link.
type LinkStatus struct {
	Name          string       `json:"name"`
	State         LinkState    `json:"state"`
	SourceCluster string       `json:"source_cluster"`
	Settings      LinkSettings `json:"settings"`
	// MirrorLag covers the topics that are Mirroring.
	MirrorLag
	// Groups counts the groups whose offsets are copied, and OffsetsMs is the age of the copy, or Unknown.
	Groups    int   `json:"groups"`
	OffsetsMs int64 `json:"offsets_ms"`
	// Returned is set while a mirror forwards.
	Returned *ReturnedOffsets `json:"copied_back,omitempty"`
	// Problems has one sentence for each kind of thing that needs attention. They name no topic and no group.
	Problems  []string       `json:"problems,omitzero"`
	NotCopied List[Reason]   `json:"not_copied"`
	Mirrors   []MirrorStatus `json:"mirrors"`
	// Hidden counts the mirrors that are left out, because the caller may not describe them.
	Hidden int `json:"hidden_mirrors,omitempty"`
}

// ReturnedOffsets describes the source's copy of the offsets that groups commit on this cluster.
type ReturnedOffsets struct {
	// Groups counts the groups that have moved. OffsetsMs is the age of the oldest copy, or Unknown.
	Groups    int   `json:"groups"`
	OffsetsMs int64 `json:"offsets_ms"`
}

// MirrorStatus describes a mirror topic, also after its promotion.
type MirrorStatus struct {
	Topic string      `json:"topic"`
	State MirrorState `json:"state"`
	// Failover is true if a failover has stopped it, and not a planned promotion.
	Failover  bool `json:"failover,omitempty"`
	Compacted bool `json:"compacted,omitempty"`
	MirrorLag
	// Forwarding is set while the mirror accepts records.
	Forwarding     *MirrorTraffic `json:"forwarding,omitempty"`
	PartitionCount int            `json:"partition_count"`
	// Stopped, Unverified and Overtaken count such partitions. Problem is that of one partition, with its number.
	Stopped    int               `json:"stopped,omitempty"`
	Unverified int               `json:"unverified,omitempty"`
	Overtaken  int               `json:"overtaken,omitempty"`
	Problem    string            `json:"problem,omitempty"`
	Partitions []MirrorPartition `json:"partitions,omitzero"`
}

// MirrorPartition describes a partition of a mirror. Any offset may be Unknown.
type MirrorPartition struct {
	Index int32 `json:"partition"`
	// End is the mirror's high watermark. From MirrorSealing on it is the cut: the offset at which copying ended.
	End int64 `json:"end"`
	// SourceEnd is the source's high watermark at the last contact.
	SourceEnd int64 `json:"source_end"`
	MirrorLag
	// OpenTxns counts the open transactions. From MirrorSealing on, it counts those that were aborted at the cut.
	OpenTxns int `json:"open_transactions,omitempty"`
	// Exposed is the most forwarded records that were acknowledged, and that the mirror lacks, or Unknown. None has a producer id.
	Exposed int64 `json:"exposed_records,omitempty"`
	// Problem says why it does not copy now. Stopped means that this will not pass without an operator.
	Problem string `json:"problem,omitempty"`
	Stopped bool   `json:"stopped,omitempty"`
	// Unverified means that its leader has continued although it could not compare the last batch after an interruption,
	// or although a topic that is not compacted has gaps, or one that is may have lost tombstones. Doubts counts these events.
	Unverified bool  `json:"unverified,omitempty"`
	Doubts     int64 `json:"doubts,omitempty"`
	// OvertakenAt is the offset to which its first copy has skipped, because the source had deleted the records before it.
	OvertakenAt int64 `json:"overtaken_at,omitempty"`
}

// Restrict removes what concerns topics or groups that are not visible. Totals do not change.
func (l *Links) Restrict(topic, group func(name string) bool) {
	l.Promoted = slices.DeleteFunc(l.Promoted, func(t PromotedTopic) bool { return !topic(t.Topic) })
	for i := range l.Links {
		s := &l.Links[i]
		all := len(s.Mirrors)
		s.Mirrors = slices.DeleteFunc(s.Mirrors, func(m MirrorStatus) bool { return !topic(m.Topic) })
		s.Hidden += all - len(s.Mirrors)
		s.NotCopied.Items = slices.DeleteFunc(s.NotCopied.Items, func(r Reason) bool {
			return r.Topic != "" && !topic(r.Topic) || r.Group != "" && !group(r.Group)
		})
	}
}

// ReadLinkSource is the request with which a client reads the source of a mirror through any broker, which has the login.
// It needs Alter on the cluster and Read on the topic, and counts toward the link's rate.
type ReadLinkSource struct {
	Partition
	// Offset is where to read. One below the source's start means that start.
	Offset int64 `json:"offset"`
}

// SourceRecords is the response to ReadLinkSource.
type SourceRecords struct {
	// Start and End are the source's log start offset and high watermark.
	Start int64 `json:"start"`
	End   int64 `json:"end"`
	// Batches is as in a Fetch response with read_uncommitted, so the last batch may be incomplete. Nothing in it is checked.
	Batches []byte `json:"batches,omitzero"`
	// WaitMs, if not 0, says that a rate limit or quota has prevented the read, and when to ask again. No other field is set.
	WaitMs int64 `json:"wait_ms,omitempty"`
}
