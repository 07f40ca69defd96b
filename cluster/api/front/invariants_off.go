//go:build !invariants

package front

// invariants enables checks that are too expensive for production.
const invariants = false
