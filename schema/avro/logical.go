package avro

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"
)

// This file converts between the values of logical types and their text, in both directions.

const (
	// maxScale limits the digits after the point of a decimal, and maxDecimal limits its size in
	// bytes. Larger decimals are shown as bytes.
	maxScale   = 1000
	maxDecimal = 1000

	day = 24 * time.Hour
)

// formatDecimal formats a two's complement number with scale digits after the point.
func formatDecimal(b []byte, scale int) string {
	n := new(big.Int).SetBytes(b)
	if len(b) > 0 && b[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
	}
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

// parseDecimal encodes a number, which may be in quotes. It never rounds.
func parseDecimal(v value, n *node) ([]byte, bool) {
	const maxDigits = 3 * maxDecimal
	text := v.raw
	if v.isString() {
		text = v.text()
	}
	if len(text) > maxDigits || strings.Trim(text, "0123456789+-.eE") != "" {
		return nil, false
	}
	if _, exponent, ok := strings.Cut(strings.ToLower(text), "e"); ok {
		if e, err := strconv.Atoi(exponent); err != nil || e < -maxDigits || e > maxDigits {
			return nil, false
		}
	}
	r, ok := new(big.Rat).SetString(text)
	if !ok || !r.Mul(r, new(big.Rat).SetInt(new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(n.scale)), nil))).IsInt() {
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
		n, ok := o.get(key).integer(64)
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
