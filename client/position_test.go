package client

import (
	"testing"
	"time"
)

var noon = time.Date(2024, 5, 31, 12, 0, 0, 0, time.FixedZone("", 2*3600))

func TestParsePosition(t *testing.T) {
	for text, want := range map[string]Position{
		"start": {Kind: AtStart}, "earliest": {Kind: AtStart}, "end": {Kind: AtEnd},
		"0": {Kind: AtOffset}, "17": {Kind: AtOffset, Offset: 17},
		"-3": {Kind: BeforeEnd, Offset: 3}, "-0": {Kind: BeforeEnd},
		"@2024-05-31T10:00:00Z": {Kind: AtTime, Time: noon},
		"@2024-05-31 12:00":     {Kind: AtTime, Time: noon},
		"@1717149600000":        {Kind: AtTime, Time: noon},
		"@2d":                   {Kind: AtTime, Time: noon.Add(-48 * time.Hour)},
		"@90m":                  {Kind: AtTime, Time: noon.Add(-90 * time.Minute)},
	} {
		got, err := ParsePosition(text, noon)
		if err != nil || got.Kind != want.Kind || got.Offset != want.Offset || !got.Time.Equal(want.Time) {
			t.Errorf("%s: %+v, %v, want %+v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "begin", "1.5", "@", "@yesterday", "@-5m", "@1717149600", "@1717149600000000", "99999999999999999999"} {
		if got, err := ParsePosition(text, noon); err == nil {
			t.Errorf("%q: %+v", text, got)
		}
	}
}

func TestPositionAt(t *testing.T) {
	for _, c := range []struct {
		p       Position
		want    int64
		outside bool
	}{
		{Position{Kind: AtStart}, 10, false},
		{Position{Kind: AtEnd}, 20, false},
		{Position{Kind: AtOffset, Offset: 15}, 15, false},
		{Position{Kind: AtOffset, Offset: 20}, 20, false},
		{Position{Kind: AtOffset, Offset: 21}, 20, true},
		{Position{Kind: AtOffset, Offset: 9}, 10, true},
		{Position{Kind: BeforeEnd, Offset: 4}, 16, false},
		{Position{Kind: BeforeEnd, Offset: 40}, 10, false},
		{Position{Kind: AtTime}, 13, false},
	} {
		if got, outside := c.p.In(10, 20, 13); got != c.want || outside != c.outside {
			t.Errorf("%+v: %d, %t", c.p, got, outside)
		}
	}
}

func TestOffsetsWithSeparators(t *testing.T) {
	for text, want := range map[string]Position{"1,973": {Kind: AtOffset, Offset: 1973}, "-1,000,000": {Kind: BeforeEnd, Offset: 1e6}} {
		if got, err := ParsePosition(text, time.Time{}); err != nil || got != want {
			t.Errorf("%s: %+v, %v", text, got, err)
		}
	}
	for _, text := range []string{"1,97", "0,300", "1234,567", ",973"} {
		if got, err := ParsePosition(text, time.Time{}); err == nil {
			t.Errorf("%s: %+v", text, got)
		}
	}
}
