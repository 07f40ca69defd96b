package group

import (
	"crypto/rand"
	"encoding/hex"
)

// randomUUID returns a version 4 UUID in text form (RFC 9562), like Java's UUID.randomUUID().toString().
func randomUUID() string {
	var u [16]byte
	rand.Read(u[:]) // never returns an error: crypto/rand crashes the program instead
	u[6] = u[6]&0x0f | 0x40
	u[8] = u[8]&0x3f | 0x80
	out := make([]byte, 0, 36)
	for i, n := range [...]int{4, 2, 2, 2, 6} {
		if i > 0 {
			out = append(out, '-')
		}
		out = hex.AppendEncode(out, u[:n])
		copy(u[:], u[n:])
	}
	return string(out)
}
