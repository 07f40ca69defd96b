//go:build invariants

package front

const invariants = true
