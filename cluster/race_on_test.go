//go:build race

package cluster

// raceDetector reports whether the race detector is on. sync.Pool then drops items on purpose.
const raceDetector = true
