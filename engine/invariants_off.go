//go:build !invariants

package engine

// invariants enables checks that are too expensive for production.
const invariants = false
