//go:build race

package replica

// raceEnabled reports whether the race detector is on, which makes objects larger.
const raceEnabled = true
