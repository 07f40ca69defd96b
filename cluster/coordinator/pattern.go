package coordinator

import (
	"errors"
	"regexp"
	"regexp/syntax"

	"kserver/internal/lazy"
)

// Size limits of a pattern.
const (
	MaxPatternBytes = 4096
	maxPatternSize  = 10_000
	// maxFoldedRanges limits the non-ASCII character ranges in a case-insensitive pattern. The
	// parser visits every character of such a range, which takes milliseconds per range.
	maxFoldedRanges = 8
)

var (
	ignoresCase = lazy.Regexp(`\(\?[msU]*i`)
	wideRange   = lazy.Regexp(`-(?:[^[:ascii:]]|\\x\{)`)
)

// Pattern is a client's regular expression (RE2) that matches whole names. Matching runs with a
// shard locked, so callers must limit its cost: Size times the total length of the names.
type Pattern struct {
	*regexp.Regexp
	// Size estimates the number of instructions. Each may run once per byte of a name.
	Size int
}

// CompilePattern compiles text. If text is invalid or too large, it returns an error meant for the client.
func CompilePattern(text string) (Pattern, error) {
	if len(text) > MaxPatternBytes {
		return Pattern{}, errors.New("the pattern is too long")
	}
	if ignoresCase().MatchString(text) && len(wideRange().FindAllStringIndex(text, -1)) > maxFoldedRanges {
		return Pattern{}, errors.New("the pattern has too many case-insensitive character ranges")
	}
	parsed, err := syntax.Parse(text, syntax.Perl)
	if invalid, ok := errors.AsType[*syntax.Error](err); ok {
		return Pattern{}, errors.New(invalid.Code.String())
	} else if err != nil {
		return Pattern{}, err
	}
	size := programSize(parsed)
	if size > maxPatternSize {
		return Pattern{}, errors.New("the compiled pattern is too large")
	}
	expr, err := regexp.Compile(`\A(?:` + text + `)\z`)
	return Pattern{expr, size}, err
}

// programSize estimates the instruction count of an expression without compiling it. With
// repetitions, a kilobyte of text can compile to a million instructions.
func programSize(re *syntax.Regexp) int {
	size := 0
	for _, sub := range re.Sub {
		size += programSize(sub)
	}
	switch re.Op {
	case syntax.OpLiteral:
		return len(re.Rune)
	case syntax.OpConcat:
		return size
	case syntax.OpAlternate:
		return size + len(re.Sub) - 1
	case syntax.OpCapture:
		return size + 2
	case syntax.OpRepeat:
		if re.Max < 0 {
			return max(re.Min, 1)*size + 1
		}
		return max(re.Max*size+re.Max-re.Min, 1)
	}
	return size + 1
}
