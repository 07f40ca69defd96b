//go:build !invariants

package cluster

// invariants enables checks that are too expensive for production.
const invariants = false
