//go:build invariants

package netio

// poisonByte is the pattern written over released memory.
const poisonByte = 0xDB

// poison overwrites released memory so that a use after release reads garbage. The race detector
// cannot see the kernel's accesses.
func poison(b []byte) {
	for i := range b {
		b[i] = poisonByte
	}
}
