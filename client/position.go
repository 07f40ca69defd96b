package client

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client/recordtext"
	"kserver/internal/lazy"
)

// PositionHelp describes the syntax of a position.
const PositionHelp = `  start, end     the first record, or the position after the last one
  1234           the record with this offset
  -10            the last 10 records of each partition
  @2024-05-31    from this time on; also @2024-05-31T12:00, @2024-05-31T12:00:00Z,
                 @1717113600000 (ms since 1970) and @90m (90 minutes ago). Without
                 a time zone it is local time`

// PositionKind tells how a Position is specified.
type PositionKind uint8

// The kinds of Position.
const (
	AtStart PositionKind = iota
	AtEnd
	AtOffset
	BeforeEnd
	AtTime
)

// Position is a place in every partition of a topic.
type Position struct {
	Kind   PositionKind
	Offset int64     // the offset for AtOffset; the distance from the end for BeforeEnd
	Time   time.Time // for AtTime
}

// ParsePosition parses a position, as described by PositionHelp. Durations count back from now.
func ParsePosition(text string, now time.Time) (Position, error) {
	switch text {
	case "start", "beginning", "earliest":
		return Position{Kind: AtStart}, nil
	case "end", "latest":
		return Position{Kind: AtEnd}, nil
	}
	if at, ok := strings.CutPrefix(text, "@"); ok {
		t, err := ParseTime(at, now)
		return Position{Kind: AtTime, Time: t}, err
	}
	n, err := strconv.ParseInt(PlainNumber(text), 10, 64)
	switch {
	case err != nil:
		return Position{}, fmt.Errorf("%q is not a position; give start, end, an offset, -N for the last N records, or @TIME", text)
	case strings.HasPrefix(text, "-"):
		return Position{Kind: BeforeEnd, Offset: -n}, nil
	}
	return Position{Kind: AtOffset, Offset: n}, nil
}

var groupedNumber = lazy.Regexp(`^[-+]?[1-9]\d{0,2}(,\d{3})+$`)

// PlainNumber removes the thousands separators from a number such as 1,973, which is how the commands
// and the console show offsets. It returns any other text unchanged.
func PlainNumber(text string) string {
	if groupedNumber().MatchString(text) {
		return strings.ReplaceAll(text, ",", "")
	}
	return text
}

// timeLayouts are the ways to write a date in local time.
var timeLayouts = []string{
	"2006-01-02T15:04:05.999999999", "2006-01-02 15:04:05.999999999", "2006-01-02T15:04", "2006-01-02 15:04", time.DateOnly,
}

// ParseDate reads a date, which is in the given zone unless it has an offset or ends with UTC.
func ParseDate(text string, zone *time.Location) (time.Time, bool) {
	if date, ok := strings.CutSuffix(text, " UTC"); ok {
		text, zone = date, time.UTC
	}
	for _, layout := range timeLayouts {
		if t, err := time.ParseInLocation(layout, text, zone); err == nil {
			return t, true
		}
	}
	return recordtext.ParseDate(text)
}

// ParseTime reads a date, milliseconds since 1970, or a duration before now.
func ParseTime(text string, now time.Time) (time.Time, error) {
	if t, ok := ParseDate(text, now.Location()); ok {
		return t, nil
	}
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil && ms >= 0 {
		return time.UnixMilli(ms), recordtext.CheckMillis(ms)
	}
	if number, inDays := strings.CutSuffix(text, "d"); inDays {
		if days, err := strconv.ParseUint(number, 10, 16); err == nil {
			return now.Add(-time.Duration(days) * 24 * time.Hour), nil
		}
	}
	if ago, err := time.ParseDuration(text); err == nil && ago >= 0 {
		return now.Add(-ago), nil
	}
	return time.Time{}, fmt.Errorf("%q is not a time; give a date such as 2024-05-31T12:00:00Z, milliseconds since 1970, or an age such as 90m", text)
}

// In returns the position's offset in a partition with the offset range [start, end). timed is the
// offset of the first record at or after the position's time. outside is true if an explicit offset
// was out of range and was replaced by start or end.
func (p Position) In(start, end, timed int64) (offset int64, outside bool) {
	switch p.Kind {
	case AtEnd:
		return end, false
	case AtOffset:
		offset = min(max(p.Offset, start), end)
		return offset, offset != p.Offset
	case BeforeEnd:
		return max(end-p.Offset, start), false
	case AtTime:
		return min(max(timed, start), end), false
	}
	return start, false
}

// KgoOffset converts the position for kgo, which uses it for partitions without a committed offset.
func (p Position) KgoOffset() kgo.Offset {
	o := kgo.NewOffset()
	switch p.Kind {
	case AtEnd:
		return o.AtEnd()
	case AtOffset:
		return o.At(p.Offset)
	case BeforeEnd:
		return o.AtEnd().Relative(-p.Offset)
	case AtTime:
		return o.AfterMilli(p.Time.UnixMilli())
	}
	return o.AtStart()
}
