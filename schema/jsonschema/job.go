package jsonschema

import "kserver/schema/format"

// A step is about 50 ns of work, or 10 bytes that are kept.
const (
	maxSteps     = 20_000_000
	stepsPerByte = 50 // more for each byte of a value that is validated
	bytesPerStep = 16 // of a string that is scanned
	// maxCalls limits the depth of the recursion, which follows $ref.
	maxCalls = 10_000
)

// job bounds the work of one validation or comparison. When it runs out, it panics with
// format.ErrTooComplex, which catchTooComplex turns into an error.
type job struct {
	steps, calls int
	matchers     map[string]*matcher // by pattern; nil if RE2 cannot express it
}

func newJob(steps int) *job { return &job{steps: steps, matchers: map[string]*matcher{}} }

func (j *job) spend(steps int) {
	if j.steps -= steps; j.steps < 0 {
		panic(format.ErrTooComplex)
	}
}

func (j *job) enter() {
	j.spend(2)
	if j.calls++; j.calls > maxCalls {
		panic(format.ErrTooComplex)
	}
}

func (j *job) leave() { j.calls-- }

func catchTooComplex(err *error) {
	if cause := recover(); cause == format.ErrTooComplex {
		*err = format.ErrTooComplex
	} else if cause != nil {
		panic(cause)
	}
}

// answer is the result of a test that may involve a pattern that RE2 cannot express.
type answer uint8

const (
	no answer = iota
	maybe
	yes
)
