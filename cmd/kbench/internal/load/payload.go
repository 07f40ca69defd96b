package load

import (
	"bytes"
	"errors"
	"math/rand/v2"

	"kserver/cmd/kbench/integrity"
)

// fillBytes is the size of the block that record values are cut from.
const fillBytes = 1 << 20

// Payload generates record values: either partly random filler of one size, or the lines of a text.
// A stamp replaces the start of filler, and precedes a line. It is safe for concurrent use.
type Payload struct {
	Size    int // of a value, including the stamp; the mean for lines
	Largest int // also with its stamp
	run     uint64
	Stamped bool
	block   []byte   // filler; nil with lines
	lines   [][]byte // nil with filler
}

// NewPayload returns a generator of values of size bytes for run. random is the fraction of each 64
// bytes that is incompressible, from 0 to 1. With stamp, size must be at least integrity.StampSize.
func NewPayload(size int, run uint64, stamp bool, random float64) *Payload {
	p := &Payload{Size: size, Largest: size, run: run, Stamped: stamp, block: make([]byte, fillBytes+size)}
	rng := rand.New(rand.NewPCG(1, 2)) // the same filler in every run
	for i := range p.block {
		p.block[i] = 'k'
		if float64(i%64) < 64*random {
			p.block[i] = byte(rng.Uint32())
		}
	}
	return p
}

// NewLinesPayload returns a generator whose values are the non-empty lines of text, without their line endings. Each producer sends them to
// each partition in order, from a line of its own, and repeats them as needed. The payload keeps text.
func NewLinesPayload(text []byte, run uint64, stamp bool) (*Payload, error) {
	p := &Payload{run: run, Stamped: stamp}
	total := 0
	for line := range bytes.Lines(text) {
		if line = bytes.TrimRight(line, "\r\n"); len(line) > 0 {
			p.lines = append(p.lines, line)
			total += len(line)
			p.Largest = max(p.Largest, len(line))
		}
	}
	if len(p.lines) == 0 {
		return nil, errors.New("there is no line to send")
	}
	p.Size = total / len(p.lines)
	if stamp {
		p.Size += integrity.StampSize
		p.Largest += integrity.StampSize
	}
	return p, nil
}

// Value returns the value of the record that s identifies. It reuses the memory of buf, which may be nil.
func (p *Payload) Value(buf []byte, s integrity.Stamp) []byte {
	value := buf[:0]
	if p.lines == nil {
		at := (s.Sequence*int64(p.Size) + int64(s.Partition)*7919) % fillBytes
		value = append(value, p.block[at:][:p.Size]...)
	} else {
		if p.Stamped {
			value = append(value, make([]byte, integrity.StampSize)...)
		}
		first := int64(s.Producer)*104729 + int64(s.Partition)*7919 // primes spread the streams over the text
		value = append(value, p.lines[(first+s.Sequence)%int64(len(p.lines))]...)
	}
	p.Restamp(value, s)
	return value
}

// Restamp changes only the stamp of a value that Value returned.
func (p *Payload) Restamp(value []byte, s integrity.Stamp) {
	if p.Stamped {
		s.Run = p.run
		s.Put(value)
	}
}
