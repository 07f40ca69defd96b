package command

import (
	"fmt"
	"strings"
)

// Loss counts the records of a topic that a change makes eligible for deletion. Like lag, it counts offsets, which include
// transaction markers and the records that compaction has removed.
type Loss struct {
	// Topic is "" if even the topics are unknown.
	Topic     string    `json:"topic,omitempty"`
	Precision Precision `json:"precision"`
	// Records is a part of Of. Both are positive, unless Precision is Unknown.
	Records int64 `json:"records,omitempty"`
	Of      int64 `json:"of,omitempty"`
	// Cause says which records these are, or why their number is unknown.
	Cause string `json:"cause"`
	// OfBackup is set, without a Topic, for a loss of what the bucket keeps to undo mistakes.
	OfBackup bool `json:"of_backup,omitempty"`
	// EndsTiering is set if the topic gives up the records that only the bucket has.
	EndsTiering bool `json:"-"`
	// Compacts is set if compaction removes some of the records.
	Compacts bool `json:"-"`
	// BySegment is set if some of the records may share a segment with records that stay.
	BySegment bool `json:"-"`
}

// Precision says how well a Loss is known.
type Precision int

// The precisions, best first.
const (
	Exact Precision = iota
	About
	AtMost
	Unknown
)

// MarshalText returns the name for JSON.
func (p Precision) MarshalText() ([]byte, error) {
	return []byte([]string{"exact", "about", "at most", "unknown"}[p]), nil
}

// Compare orders losses by topic.
func (l Loss) Compare(other Loss) int { return strings.Compare(l.Topic, other.Topic) }

// String returns the loss as a sentence.
func (l Loss) String() string {
	switch {
	case l.OfBackup:
		return fmt.Sprintf("The backup of all topics loses %s.", l.Cause)
	case l.Topic == "":
		return fmt.Sprintf("Topics that could not be checked may lose records: %s.", l.Cause)
	case l.Precision == Unknown:
		return fmt.Sprintf("Topic %s may lose an unknown number of records: %s.", l.Topic, l.Cause)
	}
	text := fmt.Sprintf("Topic %s loses %s%d of its %d records: %s.",
		l.Topic, []string{"", "about ", "up to "}[l.Precision], l.Records, l.Of, l.Cause)
	if l.BySegment {
		text += " Retention deletes only whole segments, so a record stays readable until all of its segment is beyond the limit."
	}
	return text
}
