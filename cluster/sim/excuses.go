package sim

// An excuse is a reason for which a check accepts a case that would otherwise fail it. A bug can hide behind an excuse, so
// the tests count the histories that need each one, and fail if it becomes common.
type excuse struct {
	name, reason string
	// percent is the largest share of the histories that may need the excuse.
	percent int
}

// The shares are several times what the histories need without a bug: about 2 % for an occasional excuse, and below 0.5 % for a rare one.
const occasional, rare = 10, 2

var (
	graceRestarted = excuse{"grace restarted", "an election waits, because a new controller starts the grace period again", rare}
	strayUnproven  = excuse{"stray unproven", "a stray log stays, because a later election is not proven clean", rare}
	cutAfterLoss   = excuse{"cut after loss", "a cut is not at the known end of a mirror that has lost records", rare}
	firstCopySkips = excuse{"first copy skips", "a mirror skips deleted records without consent, before it has caught up", occasional}
	skipIsLate     = excuse{"late skip", "the skip of a first copy is committed after the mirror has caught up", rare}
	keysInDoubt    = excuse{"keys in doubt", "the operator copies a running mirror again, because it may revive keys", rare}

	excuses = []excuse{graceRestarted, strayUnproven, cutAfterLoss, firstCopySkips, skipIsLate, keysInDoubt}
)

// excuse notes that a check passes only because of e. A history counts once for each excuse.
func (w *world) excuse(e excuse) {
	if w.counts.Excuses[e.name] == 0 {
		w.note("EXCUSED: %s", e.reason)
		w.counts.Excuses[e.name] = 1
	}
}

// limit returns how many of n histories may need the excuse: its share, and a few more so that a small sample does not fail by chance.
func (e excuse) limit(n int) int {
	const byChance = 3
	return n*e.percent/100 + byChance
}
