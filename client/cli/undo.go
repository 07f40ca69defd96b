package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/client/command"
	"kserver/internal/retention"
	"kserver/protocol/operations"
)

// backups says how the bucket can undo a deletion in some topics. It must be read before that deletion.
type backups struct {
	point *operations.RecoveryPoint // nil if the cluster has no bucket, or has not said
	// kept has the topics whose records reach the bucket. unknown is true if there may be others.
	kept    []string
	unknown bool
	// failing is true if a broker does not write to the bucket.
	failing bool
}

// maxBackupChecks bounds the topics whose settings backups reads.
const maxBackupChecks = 20

// backups never fails: what it cannot find out is unknown.
func (cc *clusterClient) backups(topics ...string) (b backups) {
	ctx, cancel := cc.optional(cc.signals)
	defer cancel()
	status, err := client.DescribeStatus(ctx, cc.cl)
	switch {
	case errors.Is(err, client.ErrUnsupported), err == nil && !status.Reduced && status.Health.Backup == nil:
		return b
	case err != nil || status.Reduced || status.Health.Backup.RecoveryPoint == nil:
		return backups{unknown: true}
	}
	b.point, b.unknown = status.Health.Backup.RecoveryPoint, len(topics) > maxBackupChecks
	b.failing = len(status.Health.Backup.Problems) > 0
	for _, topic := range topics[:min(len(topics), maxBackupChecks)] {
		entries, err := cc.describeConfig(ctx, resource{kmsg.ConfigResourceTypeTopic, topic})
		values := configValues(entries)
		tiered := values["remote.storage.enable"] == "true" && values["remote.log.copy.disable"] != "true"
		if b.unknown = b.unknown || err != nil; tiered || strings.Contains(values[retention.Policy], "compact") {
			b.kept = append(b.kept, topic)
		}
	}
	return b
}

// afterDeletion names the way back from the deletion of a topic, or returns "".
func (b backups) afterDeletion(topic string) string {
	if !slices.Contains(b.kept, topic) {
		return ""
	}
	return fmt.Sprintf("To undo this, run kserver restore topic %s within remote.log.delete.grace.ms.", topic)
}

// afterTrim names the way back from a loss of a topic's records, or returns "". bySettings is false for DeleteRecords.
func (b backups) afterTrim(loss command.Loss, bySettings bool) string {
	if !slices.Contains(b.kept, loss.Topic) {
		return ""
	}
	age, kept := time.Duration(b.point.AgeMs)*time.Millisecond, time.Duration(b.point.RetentionMs)*time.Millisecond
	before := "before " + cmp.Or(b.point.Taken, time.Now()).Add(kept).UTC().Format(time.RFC3339)
	atPoint := "--at " + operations.PointTime(b.point.Taken)
	how := atPoint + " at once, before the next recovery point"
	switch keepsDeleted := b.point.KeepsDeleted && kept > age; {
	case keepsDeleted && !loss.EndsTiering:
		undo := fmt.Sprintf("The backup keeps the deleted records. To get them back, run kserver restore topic %s --as NAME %s. "+
			"If a deleted topic had that name, give this topic's id instead.", loss.Topic, before)
		if b.failing {
			undo += " Not all brokers write to the bucket now: records that it lacks are lost if their leader changes first."
		}
		if loss.Compacts && !b.point.Taken.IsZero() {
			undo += fmt.Sprintf(" Run it while the topic is still compacted. Afterwards, only the records up to %v ago come back, with %s.",
				age.Round(time.Second), atPoint)
		}
		return undo
	case b.point.Taken.IsZero():
		return ""
	case keepsDeleted && bySettings:
		how = atPoint + " " + before
	}
	return fmt.Sprintf("The backup has the records up to %v ago. To get them back, run kserver restore topic %s --as NAME %s.",
		age.Round(time.Second), loss.Topic, how)
}

// noteTrims prints the way back for each topic that has one, and returns what to say of the others, or "".
func (s *session) noteTrims(losses []command.Loss) (others string) {
	losses = slices.CompactFunc(slices.Clone(losses), func(a, b command.Loss) bool { return a.Topic == b.Topic })
	var topics []string
	for _, loss := range losses {
		topics = append(topics, loss.Topic)
	}
	b := s.cluster.backups(slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return topic == "" })...)
	without := 0
	for _, loss := range losses {
		if undo := b.afterTrim(loss, true); undo != "" {
			s.out.note("%s", undo)
		} else {
			without++
		}
	}
	switch {
	case without == 0:
		return ""
	case b.unknown:
		return "Only a backup can undo this. "
	case without < len(topics):
		return "For the other topics, this cannot be undone. "
	}
	return "This cannot be undone. "
}
