//go:build !invariants

package invariants

// Enabled reports whether this is the checked build.
const Enabled = false
