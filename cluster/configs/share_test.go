package configs

import (
	"testing"
	"time"
)

// TestShareGroup: a group has its own settings, and the broker's where it has none.
func TestShareGroup(t *testing.T) {
	b := mustParse(t, FlagSetting("group.share.delivery.count.limit", "7"), FlagSetting("group.share.record.lock.duration.ms", "20000"))
	usual := ShareGroup{DeliveryCountLimit: 7, MaxRecordLocks: 2000, RecordLockDuration: 20 * time.Second, RenewAcknowledge: true}
	usual.DeadLetters.Prefix = "dlq."
	if got := b.ShareGroup(nil); got != usual {
		t.Errorf("without settings of its own a group has %+v", got)
	}
	own := usual
	own.ResetIsSet = true
	own.DeliveryCountLimit, own.ReadCommitted, own.Since = 3, true, 26*time.Hour+1500*time.Millisecond
	if got := b.ShareGroup(pairs(
		"share.delivery.count.limit", "3", "share.isolation.level", "read_committed", "share.auto.offset.reset", "by_duration:P1DT2H1.5S",
		"share.partition.max.record.locks", "many",
	)); got != own {
		t.Errorf("with settings of its own a group has %+v", got)
	}
	if got := b.ShareGroup(pairs("share.auto.offset.reset", "by_duration:P999999D")).Since; got != longest {
		t.Errorf("a duration that does not fit is %v", got)
	}
	if !b.ShareGroup(pairs("share.auto.offset.reset", "earliest")).Earliest {
		t.Error("earliest is not")
	}
}

// TestShareGroupWithinBounds checks that broker bounds that were narrowed later override a group's
// stored settings.
func TestShareGroupWithinBounds(t *testing.T) {
	b := mustParse(t, FlagSetting("group.share.max.delivery.count.limit", "6"), FlagSetting("group.share.min.partition.max.record.locks", "500"),
		FlagSetting("group.share.max.record.lock.duration.ms", "40000"))
	got := b.ShareGroup(pairs("share.delivery.count.limit", "10", "share.partition.max.record.locks", "100", "share.record.lock.duration.ms", "60000"))
	if got.DeliveryCountLimit != 6 || got.MaxRecordLocks != 500 || got.RecordLockDuration != 40*time.Second {
		t.Errorf("the group has %+v", got)
	}
}
