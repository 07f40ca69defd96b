package jsonschema

import (
	"regexp/syntax"
	"strings"
	"unicode/utf8"
)

// A pattern above these limits is kept, but never run.
const (
	maxPatternBytes        = 16 << 10
	maxPatternInstructions = 100_000
)

// matcher runs the program of a pattern, and counts its steps. The package regexp can neither do that nor be
// stopped, and its worst case is too far from the usual one to be charged in advance.
type matcher struct {
	program  *syntax.Prog
	anchored bool // a match can only begin at the start of the text
	// round counts the positions in all texts so far, and visited has the last round of each instruction.
	round   int
	visited []int
	// current and next hold the instructions to run at this position and at the next one.
	current, next []uint32
}

// match reports whether s matches a pattern.
func (j *job) match(source, s string) answer {
	j.spend(1 + len(source)/bytesPerStep)
	m, ok := j.matchers[source]
	if !ok {
		m = j.compile(source)
		j.matchers[source] = m
	}
	switch {
	case m == nil:
		return maybe
	case m.run(j, s):
		return yes
	}
	return no
}

// run follows all paths through the program at once, one character at a time.
func (m *matcher) run(j *job, s string) bool {
	const none = -1 // the character before and after the text
	m.next = m.next[:0]
	for previous := rune(none); ; {
		r, size := utf8.DecodeRuneInString(s)
		if size == 0 {
			r = none
		}
		m.current, m.next = append(m.next, uint32(m.program.Start)), m.current[:0]
		matched, visits := m.advance(previous, r)
		if j.spend(1 + visits/2); matched || size == 0 || m.anchored && len(m.next) == 0 {
			return matched
		}
		previous, s = r, s[size:]
	}
}

// advance runs m.current at the position between two characters, and fills m.next.
func (m *matcher) advance(previous, r rune) (matched bool, visits int) {
	m.round++
	for ; visits < len(m.current); visits++ {
		pc := m.current[visits]
		if m.visited[pc] == m.round {
			continue
		}
		m.visited[pc] = m.round
		switch inst := &m.program.Inst[pc]; inst.Op {
		case syntax.InstMatch:
			return true, visits
		case syntax.InstAlt, syntax.InstAltMatch:
			m.current = append(m.current, inst.Out, inst.Arg)
		case syntax.InstCapture, syntax.InstNop:
			m.current = append(m.current, inst.Out)
		case syntax.InstEmptyWidth:
			if inst.MatchEmptyWidth(previous, r) {
				m.current = append(m.current, inst.Out)
			}
		case syntax.InstRune, syntax.InstRune1, syntax.InstRuneAny, syntax.InstRuneAnyNotNL:
			if inst.MatchRune(r) {
				m.next = append(m.next, inst.Out)
			}
		}
	}
	return false, visits
}

// compile returns nil if RE2 cannot express the pattern.
func (j *job) compile(source string) *matcher {
	if len(source) > maxPatternBytes {
		return nil
	}
	j.spend(200 + 40*len(source))
	expression, ok := translate(source)
	if !ok {
		return nil
	}
	j.spend(parseSteps(source))
	tree, err := syntax.Parse(expression, syntax.Perl)
	if err != nil || instructions(tree) > maxPatternInstructions {
		return nil
	}
	j.spend(20 * instructions(tree))
	program, err := syntax.Compile(tree.Simplify())
	if err != nil {
		return nil
	}
	return &matcher{program: program, anchored: program.StartCond()&syntax.EmptyBeginText != 0, visited: make([]int, len(program.Inst))}
}

// parseSteps estimates the work of RE2's parser that is not linear. For each operator, it may go over the
// whole pattern again, to merge nested alternatives or to factor out their common prefix.
func parseSteps(source string) int {
	const stepsPerUnicodeClass = 4000
	operators := 0
	for _, operator := range `\.[(|^$*+?{` {
		operators += strings.Count(source, string(operator))
	}
	return operators*len(source)/16 + stepsPerUnicodeClass*strings.Count(strings.ToLower(source), `\p`)
}

// instructions estimates the size of the program for an expression.
func instructions(re *syntax.Regexp) int {
	size := 1
	if re.Op == syntax.OpLiteral {
		size = len(re.Rune)
	}
	for _, sub := range re.Sub {
		size += instructions(sub)
	}
	if re.Op == syntax.OpRepeat {
		size *= max(re.Min, re.Max, 1)
	}
	return size
}
