package avro

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"

	"kserver/internal/lazy"
)

// This file converts between the values of logical types and their text, in both directions.

const (
	// maxScale limits the digits after the point of a decimal, and maxDecimal limits its size in
	// bytes. Larger decimals are shown as bytes.
	maxScale   = 1000
	maxDecimal = 1000

	day = 24 * time.Hour
)

var uuidText = lazy.Regexp(`^[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}$`)

// brokenRule returns the rule of its logical type that an encoded value breaks, or "". Readers reject or misread such
// a value. The check is on the encoding, so that it covers numbers, text, hexadecimal bytes and defaults alike.
func (n *node) brokenRule(encoded []byte) string {
	if n.logical == "" {
		return ""
	}
	d := decoder{in: encoded}
	if n.kind == "int" || n.kind == "long" {
		v, _ := d.long() // the encoder has written it
		return brokenTimeRule(v, n.logical)
	}
	content := encoded
	if n.kind != "fixed" {
		content, _ = d.bytes()
	}
	switch {
	case n.kind == "string" && !uuidText().Match(content):
		return "it must look like 123e4567-e89b-12d3-a456-426614174000"
	case n.logical == "duration" && durationDays(content) >= 1e9:
		return "it must be shorter than a billion days" // the limit of Python
	case n.logical == "decimal" && len(content) == 0, n.logical == "big-decimal" && !isBigDecimal(content):
		return "its bytes are not a number"
	case n.logical == "decimal" && n.precision > 0 && !hasAtMostDigits(twosComplement(content), n.precision):
		return "it has more digits than the precision " + strconv.Itoa(n.precision) + " allows at the scale " + strconv.Itoa(n.scale)
	}
	return ""
}

// brokenTimeRule allows the years that Python, .NET and SQL have. A time beyond them is mostly one in another unit.
func brokenTimeRule(v int64, logical string) string {
	const firstSecond, endSecond = -62_135_596_800, 253_402_300_800 // of the years 1 and 10000
	const years = "it must be in the years 1 to 9999"
	switch _, unit := timeFormat(logical); {
	case strings.HasPrefix(logical, "time-"):
		if v < 0 || v >= int64(day/unit) {
			return "it must be a time of day, from 00:00:00 to before 24:00:00"
		}
	case unit == day:
		if seconds := v * int64(day/time.Second); seconds < firstSecond || seconds >= endSecond {
			return years
		}
	case unit != time.Nanosecond: // every long is in range
		if perSecond := int64(time.Second / unit); v < firstSecond*perSecond || v >= endSecond*perSecond {
			return years
		}
	}
	return ""
}

func durationDays(b []byte) int64 {
	part := func(i int) int64 { return int64(binary.LittleEndian.Uint32(b[4*i:])) }
	return 30*part(0) + part(1) + part(2)/day.Milliseconds()
}

func isBigDecimal(b []byte) bool {
	d := decoder{in: b}
	unscaled, _ := d.bytes() // empty after an error
	scale, err := d.long()
	return len(unscaled) > 0 && err == nil && int64(int32(scale)) == scale && len(d.in) == 0
}

// formatBigDecimal returns "" unless b is a number with an ordinary scale.
func formatBigDecimal(b []byte) string {
	d := decoder{in: b}
	unscaled, _ := d.bytes()
	if scale, _ := d.long(); isBigDecimal(b) && scale >= 0 && scale <= maxScale {
		return formatDecimal(unscaled, int(scale))
	}
	return ""
}

// hasAtMostDigits computes no power that is much larger than n. A digit has between 3 and 4 bits.
func hasAtMostDigits(n *big.Int, digits int) bool {
	return n.BitLen()/3 < digits || n.BitLen()/4 <= digits && n.CmpAbs(powerOfTen(digits)) < 0
}

func twosComplement(b []byte) *big.Int {
	n := new(big.Int).SetBytes(b)
	if len(b) > 0 && b[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
	}
	return n
}

// formatDecimal formats a two's complement number with scale digits after the point.
func formatDecimal(b []byte, scale int) string {
	n := twosComplement(b)
	if scale == 0 {
		return n.String()
	}
	digits := new(big.Int).Abs(n).String()
	if missing := scale + 1 - len(digits); missing > 0 {
		digits = strings.Repeat("0", missing) + digits
	}
	text := digits[:len(digits)-scale] + "." + digits[len(digits)-scale:]
	if n.Sign() < 0 {
		return "-" + text
	}
	return text
}

// parseNumber returns the exact value of a decimal number, and how many digits it has after the point.
func parseNumber(text string) (_ *big.Rat, scale int, ok bool) {
	const maxDigits = 3 * maxDecimal
	if len(text) > maxDigits || strings.Trim(text, "0123456789+-.eE") != "" {
		return nil, 0, false
	}
	digits, exponent, scientific := strings.Cut(strings.ToLower(text), "e")
	e, err := strconv.Atoi(exponent)
	if scientific && (err != nil || e < -maxDigits || e > maxDigits) {
		return nil, 0, false
	}
	_, fraction, _ := strings.Cut(digits, ".")
	r, ok := new(big.Rat).SetString(text)
	return r, max(len(fraction)-e, 0), ok
}

// whole is like integer, but also accepts 1200.0 and 1.2e3.
func (v value) whole(bits int) (int64, bool) {
	if n, ok := v.integer(bits); ok || !v.isNumber() {
		return n, ok
	}
	r, _, ok := parseNumber(v.raw)
	if !ok || !r.IsInt() || !r.Num().IsInt64() {
		return 0, false
	}
	n := r.Num().Int64()
	return n, bits == 64 || int64(int32(n)) == n
}

func powerOfTen(exponent int) *big.Int {
	return new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(exponent)), nil)
}

// parseDecimal encodes a number, which may be in quotes, as a decimal or a big-decimal. It never rounds.
func parseDecimal(v value, n *node) ([]byte, bool) {
	r, scale, ok := parseNumber(cmp.Or(v.text(), v.raw))
	if n.logical == "decimal" {
		scale = n.scale
	}
	if !ok || !r.Mul(r, new(big.Rat).SetInt(powerOfTen(scale))).IsInt() {
		return nil, false
	}
	number, sign := r.Num(), byte(0)
	if number.Sign() < 0 {
		number, sign = number.Not(number), 0xff
	}
	if n.kind == "fixed" && n.size == 0 {
		return nil, r.Sign() == 0 && sign == 0
	}
	b := number.FillBytes(make([]byte, max(number.BitLen()/8+1, n.size)))
	for i := range b {
		b[i] ^= sign
	}
	if n.logical == "big-decimal" { // the Avro encodings of the unscaled number and of the scale
		b = binary.AppendVarint(append(binary.AppendVarint(nil, int64(len(b))), b...), int64(scale))
	}
	return b, true
}

func parseUUID(text string) ([]byte, bool) {
	b, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	return b, err == nil
}

func parseDuration(o value) (b []byte, ok bool) {
	if len(o.items) != 3 {
		return nil, false
	}
	for _, key := range []string{"months", "days", "milliseconds"} {
		n, ok := o.get(key).whole(64)
		if !ok || n < 0 || n > math.MaxUint32 {
			return nil, false
		}
		b = binary.LittleEndian.AppendUint32(b, uint32(n))
	}
	return b, true
}

// unhex decodes bytes that are written as 0x and hexadecimal digits.
func unhex(text string) ([]byte, bool) {
	digits, ok := strings.CutPrefix(text, "0x")
	if !ok {
		return nil, false
	}
	b, err := hex.DecodeString(digits)
	return b, err == nil
}

// latin1 decodes bytes as Avro's JSON encoding has them: one character for each.
func latin1(v value) ([]byte, bool) {
	var b bytes.Buffer
	for _, r := range v.text() {
		if r > 0xff {
			return nil, false
		}
		b.WriteByte(byte(r))
	}
	return b.Bytes(), v.isString()
}

// timeFormat returns the layout and the unit of a logical type for dates and times. For any other, the
// unit is 0.
func timeFormat(logical string) (layout string, unit time.Duration) {
	switch {
	case logical == "date":
		return time.DateOnly, day
	case strings.HasSuffix(logical, "-millis"):
		unit = time.Millisecond
	case strings.HasSuffix(logical, "-micros"):
		unit = time.Microsecond
	case strings.HasSuffix(logical, "-nanos"):
		unit = time.Nanosecond
	}
	switch {
	case strings.HasPrefix(logical, "time-"):
		return "15:04:05.999999999", unit
	case strings.HasPrefix(logical, "local-"):
		return "2006-01-02T15:04:05.999999999", unit
	}
	return time.RFC3339Nano, unit
}

// instant returns the time that is v units after 1970.
func instant(v int64, unit time.Duration) time.Time {
	if unit == day {
		return time.Unix(v*int64(day/time.Second), 0).UTC()
	}
	perSecond := int64(time.Second / unit)
	return time.Unix(v/perSecond, v%perSecond*int64(unit)).UTC()
}

// formatTime returns the date or time that a number encodes, if the layout can express it.
func formatTime(v int64, logical string) (string, bool) {
	layout, unit := timeFormat(logical)
	if unit == 0 || strings.HasPrefix(logical, "time-") && (v < 0 || v >= int64(day/unit)) {
		return "", false
	}
	at := instant(v, unit)
	return at.Format(layout), at.Year() >= 0 && at.Year() <= 9999
}

// parseTime is the reverse of formatTime. It never rounds.
func parseTime(text, logical string) (v int64, ok bool) {
	layout, unit := timeFormat(logical)
	at, err := time.Parse(layout, text)
	switch {
	case unit == 0 || err != nil:
		return 0, false
	case unit == day:
		return at.Unix() / int64(day/time.Second), true
	case strings.HasPrefix(logical, "time-"):
		at = at.AddDate(1970, 0, 0)
	}
	v = at.Unix()*int64(time.Second/unit) + int64(at.Nanosecond())/int64(unit)
	return v, instant(v, unit).Equal(at)
}
