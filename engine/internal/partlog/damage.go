package partlog

import (
	"errors"
	"syscall"
)

// A DamageListener confirms and records the damage that logs notice. Its methods must not block.
type DamageListener interface {
	// Verify asks for a check of about maxBytes from offset on.
	Verify(l *Log, offset int64, maxBytes int)
	// ReadFailed is like Verify, after a read has failed in a way that suggests damage.
	ReadFailed(l *Log, offset int64, maxBytes int)
	// Unusable reports that the log cannot be opened, because it is damaged.
	Unusable(l *Log, err error)
}

// ReadCheckBytes is how much of a log is verified after a read has failed.
const ReadCheckBytes = 1 << 20

// SuggestsDamage reports whether a read error means invalid bytes or a bad sector.
func SuggestsDamage(err error) bool { return errors.Is(err, ErrCorrupt) || errors.Is(err, syscall.EIO) }

// suspect asks for a check after a read at offset has failed with err, if damage is a possible cause. It does not block.
func (l *Log) suspect(offset int64, maxBytes int, err error) {
	if SuggestsDamage(err) {
		l.env.Damage.ReadFailed(l, offset, maxBytes)
	}
}

// Verify checks about maxBytes of the log from offset on, in the background, and records the damage
// that it finds. Call it when there is reason to doubt bytes that were sent unchecked. It does not
// block, and does nothing while an earlier call for this log is pending.
func (l *Log) Verify(offset int64, maxBytes int) { l.env.Damage.Verify(l, offset, maxBytes) }
