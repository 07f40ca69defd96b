package jsonschema

import (
	"math/big"
	"math/bits"
	"slices"
	"strings"
	"unicode"
)

func (p *pair) checkType() {
	var missing typeSet
	for t := range (p.w.types &^ p.r.types).kinds() {
		if !p.isEmpty(p.restrict(p.w, t), p.mode) {
			missing |= t
		}
	}
	errorType := "TYPE_CHANGED"
	switch {
	case missing == 0:
		return
	case missing == fractionType && p.r.types&integerType != 0:
		errorType = "TYPE_NARROWED"
	case p.r.types&^p.w.types == 0 && p.w.types != anyType && bits.OnesCount8(uint8(p.r.types&^fractionType)) > 1:
		errorType = "SUM_TYPE_NARROWED"
	}
	p.refuse(errorType, p.r.at(), "{reader} allows %s at %s, but {writer} allows %s", p.r.types, p.r.at(), p.w.types)
}

func (p *pair) checkEnum() {
	e := p.r.enum
	if e == nil {
		return
	}
	path := p.r.at(e.keyword)
	values, finite := p.values(p.w)
	if !finite {
		p.refuse("ENUM_ARRAY_NARROWED", path, "{reader} allows only the values at %s, but {writer} has no such list", path)
		return
	}
	missing := slices.DeleteFunc(slices.Clone(values), func(v any) bool { return e.has[p.identity(v)] })
	if len(missing) == 0 {
		return
	}
	errorType := "ENUM_ARRAY_CHANGED"
	if len(values)-len(missing) >= len(e.has) {
		errorType = "ENUM_ARRAY_NARROWED"
	}
	p.refuse(errorType, path, "{reader} lacks values at %s that {writer} allows: %s", path, shown{missing})
}

func (p *pair) checkNumber() {
	p.checkBound(p.r.minimum, lower, "_INCREASED")
	p.checkBound(p.r.maximum, upper, "_DECREASED")
	p.checkMultipleOf()
}

func (n *node) bound(side int) bound {
	if side == lower {
		return n.minimum
	}
	return n.maximum
}

// boundOf returns the tightest bound that the parts of w declare, and the bound that follows from it for
// the types of w.
func (c *comparer) boundOf(w *writer, side int) (declared, effective bound) {
	for _, n := range w.parts {
		if c.spendOn(declared.value, n.bound(side).value); declared.includes(n.bound(side), side) {
			declared = n.bound(side)
		}
	}
	if declared.value == nil || w.types != integerType {
		return declared, declared
	}
	whole := new(big.Int).Div(declared.value.Num(), declared.value.Denom()) // rounds down
	if isInt := declared.value.IsInt(); isInt && declared.exclusive || !isInt && side == lower {
		whole.Sub(whole, big.NewInt(int64(side)))
	}
	return declared, bound{value: new(big.Rat).SetInt(whole)}
}

func (c *comparer) hasNoNumber(w *writer) bool {
	_, low := c.boundOf(w, lower)
	_, high := c.boundOf(w, upper)
	if low.value == nil || high.value == nil {
		return false
	}
	order := low.value.Cmp(high.value)
	return order > 0 || order == 0 && (low.exclusive || high.exclusive)
}

func (p *pair) checkBound(limit bound, side int, tightened string) {
	if limit.value == nil {
		return
	}
	declared, effective := p.boundOf(p.w, side)
	if p.spendOn(limit.value); limit.includes(effective, side) {
		return
	}
	keyword, change := limit.keyword(side), "_ADDED"
	path := p.r.at(keyword)
	if declared.value == nil {
		p.refuse(errorName(keyword)+change, path, "{reader} has the limit %s at %s, but {writer} has none", shown{limit.value}, path)
		return
	}
	if declared.exclusive == limit.exclusive {
		change = tightened
	}
	p.refuse(errorName(keyword)+change, path, "{reader} has the limit %s at %s, but {writer} has %s %s",
		shown{limit.value}, path, declared.keyword(side), shown{declared.value})
}

func (p *pair) checkMultipleOf() {
	factor := p.r.multipleOf
	if factor == nil || p.w.types == integerType && isMultiple(big.NewRat(1, 1), factor) {
		return
	}
	var declared *big.Rat
	for _, n := range p.w.parts {
		if p.spendOn(factor, n.multipleOf); n.multipleOf != nil {
			if declared = n.multipleOf; isMultiple(declared, factor) {
				return
			}
		}
	}
	const text = "{reader} allows only multiples of %s at %s, but {writer} allows "
	switch path := p.r.at("multipleOf"); {
	case declared == nil:
		p.refuse("MULTIPLE_OF_ADDED", path, text+"other numbers too", shown{factor}, path)
	case isMultiple(factor, declared):
		p.refuse("MULTIPLE_OF_EXPANDED", path, text+"all multiples of %s", shown{factor}, path, shown{declared})
	default:
		p.refuse("MULTIPLE_OF_CHANGED", path, text+"multiples of %s", shown{factor}, path, shown{declared})
	}
}

func (p *pair) checkString() {
	length := p.w.span(func(n *node) span { return n.length })
	p.checkSpan("Length", p.r.length, length, length)
	p.checkText("pattern", func(n *node) string { return n.pattern })
	if p.r.checkFormat != nil {
		p.checkText("format", func(n *node) string {
			if n.checkFormat == nil && p.mode != tolerant {
				return ""
			}
			return n.format
		})
	}
}

// checkText checks a keyword whose values can only be compared for equality.
func (p *pair) checkText(keyword string, of func(*node) string) {
	text := of(p.r)
	if p.spend(len(p.w.parts) * cost(text)); text == "" || p.w.any(func(n *node) bool { return of(n) == text }) {
		return
	}
	path := p.r.at(keyword)
	if p.w.any(func(n *node) bool { return of(n) != "" }) {
		p.refuse(errorName(keyword)+"_CHANGED", path, "{reader} has the %s %.80q at %s, but {writer} has another one", keyword, text, path)
	} else {
		p.refuse(errorName(keyword)+"_ADDED", path, "{reader} has the %s %.80q at %s, but {writer} has none", keyword, text, path)
	}
}

// checkSpan checks a pair of keywords such as minLength and maxLength. declared is what the same keywords
// of the writer say, and effective what follows from all its keywords.
func (p *pair) checkSpan(noun string, allowed, declared, effective span) {
	check := func(keyword, tightened string, limit, writers, absent int) {
		if path := p.r.at(keyword); writers == absent {
			p.refuse(errorName(keyword)+"_ADDED", path, "{reader} has the limit %d at %s, but {writer} has none", limit, path)
		} else {
			p.refuse(errorName(keyword)+tightened, path, "{reader} has the limit %d at %s, but {writer} has %d", limit, path, writers)
		}
	}
	if effective.min < allowed.min {
		check("min"+noun, "_INCREASED", allowed.min, declared.min, 0)
	}
	if effective.max > allowed.max {
		check("max"+noun, "_DECREASED", allowed.max, declared.max, unlimited)
	}
}

// errorName spells a keyword as Confluent's errorTypes do: MAX_LENGTH for maxLength.
func errorName(keyword string) string {
	var name strings.Builder
	for _, r := range keyword {
		if unicode.IsUpper(r) {
			name.WriteByte('_')
		}
		name.WriteRune(unicode.ToUpper(r))
	}
	return name.String()
}
