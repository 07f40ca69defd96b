package configs

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"kserver/internal/lazy"
)

// As in Kafka, numeric values must be written without units. This file computes the number to
// suggest for a value such as 7d or 1GB.

// unit is the unit of a numeric key.
type unit struct {
	name string
	// size is the unit in milliseconds or bytes. suffixes maps each unit that people write to its size.
	size     float64
	suffixes map[string]float64
}

var (
	timeSuffixes = suffixes(map[string]float64{
		"ms msec millis millisecond milliseconds": 1, "s sec secs second seconds": 1e3, "m min mins minute minutes": 60e3,
		"h hr hrs hour hours": 3600e3, "d day days": 86400e3, "w week weeks": 7 * 86400e3, "y year years": 365 * 86400e3,
	})
	byteSuffixes = suffixes(map[string]float64{
		"b byte bytes": 1, "k kb ki kib": 1 << 10, "m mb mi mib": 1 << 20, "g gb gi gib": 1 << 30, "t tb ti tib": 1 << 40,
	})
)

func suffixes(bySpellings map[string]float64) map[string]float64 {
	sizes := make(map[string]float64)
	for spellings, size := range bySpellings {
		for name := range strings.FieldsSeq(spellings) {
			sizes[name] = size
		}
	}
	return sizes
}

// unitOf derives the unit of a key from its name. It is the zero unit for a plain count.
func unitOf(key string) unit {
	switch last := key[strings.LastIndex(key, ".")+1:]; {
	case last == "ms", last == "millis":
		return unit{"milliseconds", 1, timeSuffixes}
	case last == "seconds", last == "secs":
		return unit{"seconds", timeSuffixes["s"], timeSuffixes}
	case last == "minutes", last == "hours":
		return unit{last, timeSuffixes[last], timeSuffixes}
	case strings.HasSuffix(key, ".bytes.per.second"), strings.HasSuffix(key, ".throttled.rate"):
		return unit{"bytes per second", 1, byteSuffixes}
	case strings.Contains(key, ".bytes"), strings.HasSuffix(key, ".buffer.size"), strings.HasSuffix(key, ".receive.size"):
		return unit{"bytes", 1, byteSuffixes}
	}
	return unit{}
}

var (
	// quantities is one or more numbers, each with a unit: 7d, 1.5 GB, 1h30m.
	quantities = lazy.Regexp(`^(\s*[0-9]+(\.[0-9]+)?\s*[a-z]+)+$`)
	quantity   = lazy.Regexp(`([0-9.]+)\s*([a-z]+)`)
	// decorated matches a whole number with an exponent, separators or a suffix: 1.073741824e+09, 1,000,
	// 1_000, 1000L.
	decorated = lazy.Regexp(`^([0-9]+(\.[0-9]+)?e\+?[0-9]+|[0-9]{1,3}([, ][0-9]{3})+|[0-9_]*_[0-9_]+l?|[0-9]+l)$`)
)

// plainNumberHint suggests the plain number to write instead of a number with a unit or separators.
// It returns "" for any other text.
func (d *Def) plainNumberHint(text string) string {
	text = strings.TrimSuffix(strings.ToLower(text), "/s")
	if decorated().MatchString(text) {
		n, err := strconv.ParseFloat(strings.NewReplacer("_", "", ",", "", " ", "", "l", "").Replace(text), 64)
		if err != nil {
			return ""
		}
		return "the value must contain only digits" + d.suggest(n)
	}
	u := unitOf(d.Name)
	if u.name == "" || !quantities().MatchString(text) {
		return ""
	}
	hint := "the value is a number of " + u.name + " without a unit"
	total := 0.0
	for _, part := range quantity().FindAllStringSubmatch(text, -1) {
		n, err := strconv.ParseFloat(part[1], 64)
		size, known := u.suffixes[part[2]]
		if err != nil || !known {
			return hint
		}
		total += n * size
	}
	return hint + d.suggest(total/u.size)
}

// suggest returns the end of a hint: the number to write, or the reason why the number is invalid
// for the key.
func (d *Def) suggest(n float64) string {
	const exact = 1 << 53 // the largest float64 below which all whole numbers are exact
	if n > exact {
		return ""
	}
	if math.Abs(n-math.Round(n)) > 1e-6 {
		return ", and must be a whole number"
	}
	text := plainNumber(math.Round(n))
	if v, problem := parse(d.Type, text); problem != "" || d.Valid != nil && d.Valid.check(d.Name, v) != "" {
		return fmt.Sprintf(", and %s is out of range for this key", text)
	}
	return ": write " + text
}
