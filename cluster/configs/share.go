package configs

import (
	"strconv"
	"strings"
	"time"
)

// Shares holds the broker settings for share groups. Settings that a group can override are in ShareGroup.
type Shares struct {
	GroupSize          int           // group.share.max.size
	Sessions           int           // group.share.max.share.sessions
	StatePartitions    int32         // share.coordinator.state.topic.num.partitions
	StateSegmentBytes  int           // share.coordinator.state.topic.segment.bytes
	UpdatesPerSnapshot int           // share.coordinator.snapshot.update.records.per.snapshot
	PruneInterval      time.Duration // share.coordinator.state.topic.prune.interval.ms
	ColdInterval       time.Duration // share.coordinator.cold.partition.snapshot.interval.ms
	WriteTimeout       time.Duration // share.coordinator.write.timeout.ms
	Loaders            int           // share.coordinator.threads: partitions loaded at the same time
}

func (p *parser) buildShares() Shares {
	p.checkInternalTopic("share.coordinator.state.topic")
	return Shares{
		GroupSize:          p.integer("group.share.max.size"),
		Sessions:           p.integer("group.share.max.share.sessions"),
		StatePartitions:    int32(p.long("share.coordinator.state.topic.num.partitions")),
		StateSegmentBytes:  p.integer("share.coordinator.state.topic.segment.bytes"),
		UpdatesPerSnapshot: p.integer("share.coordinator.snapshot.update.records.per.snapshot"),
		PruneInterval:      p.duration("share.coordinator.state.topic.prune.interval.ms"),
		ColdInterval:       p.duration("share.coordinator.cold.partition.snapshot.interval.ms"),
		WriteTimeout:       p.duration("share.coordinator.write.timeout.ms"),
		Loaders:            p.integer("share.coordinator.threads"),
	}
}

// ShareGroup holds the settings of one share group that control the delivery of records.
type ShareGroup struct {
	DeliveryCountLimit int           // share.delivery.count.limit
	MaxRecordLocks     int           // share.partition.max.record.locks
	RecordLockDuration time.Duration // share.record.lock.duration.ms
	RenewAcknowledge   bool          // share.renew.acknowledge.enable
	ReadCommitted      bool          // share.isolation.level
	// Earliest and Since represent share.auto.offset.reset: earliest if Earliest is set,
	// by_duration if Since is not 0, and otherwise latest. Since counts back from the current time.
	Earliest bool
	Since    time.Duration
	// ResetIsSet means that the group sets that key.
	ResetIsSet bool

	DeadLetters DeadLetters
}

// DeadLetters holds the dead-letter settings of a share group, and those of the broker (KIP-1191).
type DeadLetters struct {
	Topic      string // errors.deadletterqueue.topic.name; empty if the group has none
	CopyRecord bool   // errors.deadletterqueue.copy.record.enable
	Prefix     string // errors.deadletterqueue.topic.name.prefix
	AutoCreate bool   // errors.deadletterqueue.auto.create.topics.enable
}

const (
	// AcceptsDeadLetters is the topic key that allows share groups to write dead letters to the topic.
	AcceptsDeadLetters = "errors.deadletterqueue.group.enable"

	deadLetterPrefix     = "errors.deadletterqueue.topic.name.prefix"
	deadLetterAutoCreate = "errors.deadletterqueue.auto.create.topics.enable"
)

// ShareGroup returns the effective settings of a share group with the given overrides. Numbers are
// clamped to the broker's limits, which may have changed since the overrides were set.
func (b *Broker) ShareGroup(overrides map[string]string) ShareGroup {
	value := func(key string) any {
		v, _ := b.groupValue(key, overrides)
		return v
	}
	number := func(key string) int { return int(b.groupNumber(key, overrides)) }
	resetValue, resetIsSet := b.groupValue("share.auto.offset.reset", overrides)
	reset := resetValue.(string)
	since, _ := strings.CutPrefix(reset, "by_duration:")
	return ShareGroup{
		DeliveryCountLimit: number("share.delivery.count.limit"),
		MaxRecordLocks:     number("share.partition.max.record.locks"),
		RecordLockDuration: millis(b.groupNumber("share.record.lock.duration.ms", overrides)),
		RenewAcknowledge:   value("share.renew.acknowledge.enable").(bool),
		ReadCommitted:      value("share.isolation.level") == "read_committed",
		Earliest:           reset == "earliest",
		Since:              readISODuration(since),
		ResetIsSet:         resetIsSet,
		DeadLetters: DeadLetters{
			Topic: value(keyDeadLetterTopic).(string), CopyRecord: value("errors.deadletterqueue.copy.record.enable").(bool),
			Prefix: b.values[deadLetterPrefix].parsed.(string), AutoCreate: b.values[deadLetterAutoCreate].parsed.(bool),
		},
	}
}

// readISODuration parses a duration such as P1DT2H3M4.5S, in the forms that offsetReset accepts. It
// returns 0 for any other text.
func readISODuration(text string) (sum time.Duration) {
	if !isoDuration().MatchString(text) {
		return 0
	}
	number := ""
	for _, c := range text {
		unit, ends := map[rune]time.Duration{'D': 24 * time.Hour, 'H': time.Hour, 'M': time.Minute, 'S': time.Second}[c]
		switch {
		case ends:
			n, _ := strconv.ParseFloat(number, 64)
			sum, number = time.Duration(min(float64(sum)+n*float64(unit), float64(longest))), ""
		case c != 'P' && c != 'T':
			number += string(c)
		}
	}
	return sum
}
