package coordinator

import (
	"errors"
	"regexp"
	"regexp/syntax"
)

// Bounds of a pattern.
const (
	MaxPatternBytes = 4096
	maxPatternSize  = 10_000
	// maxFoldedRanges bounds the character ranges beyond ASCII in a pattern that ignores case. The
	// parser visits each of their characters, which takes milliseconds for one range.
	maxFoldedRanges = 8
)

var (
	ignoresCase = regexp.MustCompile(`\(\?[msU]*i`)
	wideRange   = regexp.MustCompile(`-(?:[^[:ascii:]]|\\x\{)`)
)

// Pattern is a client's regular expression (RE2) that matches whole names. It is matched while a
// shard is locked, so callers bound the sum of Size times the length of each name.
type Pattern struct {
	*regexp.Regexp
	// Size is about the number of instructions, each of which may run for each byte of a name.
	Size int
}

// CompilePattern compiles text, unless it is invalid or too large. The error tells a client why.
func CompilePattern(text string) (Pattern, error) {
	if len(text) > MaxPatternBytes {
		return Pattern{}, errors.New("it is too long")
	}
	if ignoresCase.MatchString(text) && len(wideRange.FindAllStringIndex(text, -1)) > maxFoldedRanges {
		return Pattern{}, errors.New("it has too many character ranges that ignore case")
	}
	parsed, err := syntax.Parse(text, syntax.Perl)
	if invalid, ok := errors.AsType[*syntax.Error](err); ok {
		return Pattern{}, errors.New(invalid.Code.String())
	} else if err != nil {
		return Pattern{}, err
	}
	size := programSize(parsed)
	if size > maxPatternSize {
		return Pattern{}, errors.New("it is too large")
	}
	expr, err := regexp.Compile(`\A(?:` + text + `)\z`)
	return Pattern{expr, size}, err
}

// programSize estimates the instructions of an expression without compiling it: repetitions turn a
// kilobyte of text into a million of them.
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
