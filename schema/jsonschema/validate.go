package jsonschema

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"unicode/utf8"
)

// violation says why a value is not valid, or why that cannot be decided.
type violation struct {
	at        []string // the way to the value, from the inside out
	text      string
	args      []any
	undecided bool
}

func violates(text string, args ...any) *violation { return &violation{text: text, args: args} }

func undecided(pattern string) *violation {
	return &violation{text: "cannot be checked, because the pattern %.200q needs more than RE2 has", args: []any{pattern}, undecided: true}
}

func (v *violation) Error() string {
	subject := "the value"
	if len(v.at) > 0 {
		subject += " at "
	}
	for _, token := range slices.Backward(v.at) {
		subject += "/" + pointerEscaper.Replace(fmt.Sprintf("%.80s", token))
	}
	return subject + " " + fmt.Sprintf(v.text, v.args...)
}

func (v *violation) within(token string) *violation {
	if v != nil {
		v.at = append(v.at, token)
	}
	return v
}

// shown spells a value only if a message is printed.
type shown struct{ value any }

func (s shown) String() string {
	if r, ok := s.value.(*big.Rat); ok {
		return showNumber(r)
	}
	return showValue(s.value)
}

// evaluated collects the properties, or the indexes of the items, that subschemas have applied to. It is
// nil if no unevaluatedProperties or unevaluatedItems asks for it.
type evaluated map[string]bool

func (e evaluated) add(token string) {
	if e != nil {
		e[token] = true
	}
}

func (j *job) identity(v any) string {
	id := identity(v)
	j.spend(2 + len(id)/4)
	return id
}

func (j *job) accepts(n *node, v any) answer {
	switch violation := j.validate(n, v, nil); {
	case violation == nil:
		return yes
	case violation.undecided:
		return maybe
	}
	return no
}

// validate returns the first violation of n by v, or nil. If v is valid, it adds to outer.
//
// The library has a validator too, but its time is exponential for some schemas, and it cannot be stopped.
func (j *job) validate(n *node, v any, outer evaluated) *violation {
	if n.isTrue() {
		return nil
	}
	j.enter()
	defer j.leave()
	j.spend(4)
	var seen evaluated
	if outer != nil || n.unevaluatedProperties != nil || n.unevaluatedItems != nil {
		seen = evaluated{}
	}
	bad := j.validateValue(n, v)
	if bad == nil {
		bad = j.validateCombined(n, v, seen)
	}
	if bad != nil {
		return bad
	}
	switch v := v.(type) {
	case map[string]any:
		bad = j.validateObject(n, v, seen)
	case []any:
		bad = j.validateArray(n, v, seen)
	}
	if bad == nil && outer != nil {
		j.spend(len(seen))
		maps.Copy(outer, seen)
	}
	return bad
}

func (j *job) validateValue(n *node, v any) *violation {
	switch t := typeOf(v); {
	case n.types == 0:
		return violates("is not allowed")
	case n.types&t == 0:
		return violates("must be of type %s, not %s", n.types, t)
	case n.enum != nil && !n.enum.has[j.identity(v)]:
		return violates("must be one of %s", shown{n.enum.values})
	}
	switch v := v.(type) {
	case json.Number:
		j.spend(len(v) / 4)
		return j.validateNumber(n, v)
	case string:
		return j.validateString(n, v)
	}
	return nil
}

// spendOn charges for arithmetic with numbers, which may be nil.
func (j *job) spendOn(numbers ...*big.Rat) {
	for _, r := range numbers {
		if r != nil {
			j.spend(4 + (r.Num().BitLen()+r.Denom().BitLen())/8)
		}
	}
}

func (j *job) validateNumber(n *node, v json.Number) *violation {
	if n.minimum.value == nil && n.maximum.value == nil && n.multipleOf == nil {
		return nil
	}
	number := bound{value: rational(v)}
	j.spendOn(number.value, n.minimum.value, n.maximum.value, n.multipleOf)
	switch {
	case !n.minimum.includes(number, lower):
		return violates("is %s, but %s is %s", v, n.minimum.keyword(lower), shown{n.minimum.value})
	case !n.maximum.includes(number, upper):
		return violates("is %s, but %s is %s", v, n.maximum.keyword(upper), shown{n.maximum.value})
	case n.multipleOf != nil && !isMultiple(number.value, n.multipleOf):
		return violates("must be a multiple of %s", shown{n.multipleOf})
	}
	return nil
}

func isMultiple(a, of *big.Rat) bool { return of.Sign() != 0 && new(big.Rat).Quo(a, of).IsInt() }

func (j *job) validateString(n *node, v string) *violation {
	j.spend(len(v) / bytesPerStep)
	if bad := validateCount(n.length, utf8.RuneCountInString(v), "characters"); bad != nil {
		return bad
	}
	if n.checkFormat != nil {
		if j.spend(20 + 4*len(v)); n.checkFormat(v) != nil {
			return violates("must have the format %s", n.format)
		}
	}
	if n.pattern != "" {
		switch j.match(n.pattern, v) {
		case no:
			return violates("must match the pattern %.200q", n.pattern)
		case maybe:
			return undecided(n.pattern)
		}
	}
	return nil
}

func validateCount(allowed span, count int, unit string) *violation {
	switch {
	case count < allowed.min:
		return violates("must have at least %d %s, not %d", allowed.min, unit, count)
	case count > allowed.max:
		return violates("must have at most %d %s, not %d", allowed.max, unit, count)
	}
	return nil
}

func (j *job) validateCombined(n *node, v any, seen evaluated) *violation {
	for _, sub := range n.conjuncts {
		if j.spend(1); !sub.isTrue() {
			if bad := j.validate(sub, v, seen); bad != nil {
				return bad
			}
		}
	}
	if bad := j.validateBranches("anyOf", n.anyOf, v, seen); bad != nil {
		return bad
	}
	if bad := j.validateBranches("oneOf", n.oneOf, v, seen); bad != nil {
		return bad
	}
	if n.not != nil {
		if bad := j.validate(n.not, v, nil); bad == nil {
			return violates("must not match the schema at %s", n.not.path)
		} else if bad.undecided {
			return bad
		}
	}
	if n.when == nil {
		return nil
	}
	if bad := j.validate(n.when, v, seen); bad == nil {
		return j.validate(n.then, v, seen)
	} else if bad.undecided {
		return bad
	}
	return j.validate(n.orElse, v, seen)
}

func (j *job) validateBranches(keyword string, branches []*node, v any, seen evaluated) *violation {
	var matches, candidates int
	var candidate *violation
	t := typeOf(v)
	for _, branch := range branches {
		if j.spend(1); branch.possible&t == 0 {
			continue
		}
		switch bad := j.validate(branch, v, seen); {
		case bad == nil && keyword == "anyOf" && seen == nil:
			return nil
		case bad == nil:
			matches++
		case bad.undecided:
			return bad
		default:
			candidate, candidates = bad, candidates+1
		}
	}
	switch {
	case matches > 1 && keyword == "oneOf":
		return violates("matches %d branches of oneOf, and must match only one", matches)
	case matches > 0 || len(branches) == 0:
		return nil
	case candidates == 1: // the only branch of the value's type says more
		return candidate
	}
	return violates("matches no branch of %s", keyword)
}

func (j *job) validateObject(n *node, object map[string]any, seen evaluated) *violation {
	if bad := validateCount(n.size, len(object), "properties"); bad != nil {
		return bad
	}
	for _, name := range n.required {
		j.spend(1 + len(name)/bytesPerStep)
		if _, ok := object[name]; !ok {
			return violates("lacks the required property %.80q", name)
		}
	}
	for _, d := range n.dependents {
		j.spend(1 + len(d.key)/bytesPerStep)
		if _, ok := object[d.key]; ok {
			if bad := j.validate(d.schema, object, seen); bad != nil {
				return bad
			}
		}
	}
	j.spend(6 * len(object))
	for _, name := range sortedKeys(object) {
		if bad := j.validate(n.propertyNames, name, nil); bad != nil {
			bad.text = "has a name that " + bad.text
			return bad.within(name)
		}
		if bad := j.validateProperty(n, name, object[name], seen); bad != nil {
			return bad.within(name)
		}
	}
	return nil
}

func (j *job) validateProperty(n *node, name string, v any, seen evaluated) *violation {
	j.spend(len(name) / bytesPerStep)
	var schemas []*node
	if sub := n.properties[name]; sub != nil {
		schemas = append(schemas, sub)
	}
	for _, p := range n.patterns {
		switch j.match(p.key, name) {
		case yes:
			schemas = append(schemas, p.schema)
		case maybe:
			return undecided(p.key)
		}
	}
	if schemas == nil && n.additional != nil {
		schemas = append(schemas, n.additional)
	} else if schemas == nil && n.unevaluatedProperties != nil && !seen[name] {
		schemas = append(schemas, n.unevaluatedProperties)
	}
	for _, sub := range schemas {
		if bad := j.validate(sub, v, nil); bad != nil {
			return bad
		}
		seen.add(name)
	}
	return nil
}

func (j *job) validateArray(n *node, array []any, seen evaluated) *violation {
	if bad := validateCount(n.items, len(array), "items"); bad != nil {
		return bad
	}
	j.spend(2 * len(array))
	matches, identities := 0, map[string]bool{}
	for i, item := range array {
		index := strconv.Itoa(i)
		if n.unique {
			id := j.identity(item)
			if identities[id] {
				return violates("repeats an earlier item").within(index)
			}
			identities[id] = true
		}
		if n.contains != nil {
			if bad := j.validate(n.contains, item, nil); bad == nil {
				if matches++; n.containsEvaluate {
					seen.add(index)
				}
			} else if bad.undecided {
				return bad.within(index)
			}
		}
		sub := n.item(i)
		if sub == nil && !seen[index] {
			sub = n.unevaluatedItems
		}
		if sub != nil {
			if bad := j.validate(sub, item, nil); bad != nil {
				return bad.within(index)
			}
			seen.add(index)
		}
	}
	return validateCount(n.matches, matches, "items that match the schema in contains")
}
