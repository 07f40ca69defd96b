package recordtext

import (
	"testing"
	"time"
)

func TestDates(t *testing.T) {
	want := time.Date(2026, 12, 27, 10, 0, 0, 0, time.UTC)
	for date, valid := range map[string]bool{
		"2026-12-27T10:00:00Z": true, "2026-12-27 10:00:00+00:00": true, "2026-12-27 10:00:00+0000": true,
		"2026-12-27T11:30:00.000+0130": true, "2026-12-27 08:00:00-02": true, "2026-12-27 10:00:00 +0000": true,
		"2026-12-27 10:00:00": false, "2026-12-27": false, "": false,
	} {
		r, err := ParseJSON([]byte(`{"timestamp":"` + date + `"}`))
		if (err == nil) != valid || valid && !r.Timestamp.Equal(want) {
			t.Errorf("%s: %v, %v", date, r, err)
		}
	}
}
