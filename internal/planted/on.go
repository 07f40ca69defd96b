//go:build plantedbugs

package planted

import "sync/atomic"

var now atomic.Int32

// Is reports whether a bug is enabled.
func Is(b Bug) bool { return Bug(now.Load()) == b }

// Plant enables a bug and disables the previous one.
func Plant(b Bug) { now.Store(int32(b)) }
