package health

import (
	"strings"
	"testing"

	"kserver/protocol/operations"
)

func TestAdviseLinger(t *testing.T) {
	type sends struct{ batches, backToBack, bytesEach float64 }
	var rows []operations.UsageRow
	for client, s := range map[string]sends{
		"small\n":              {batches: 500, backToBack: 400, bytesEach: 200},
		"smaller":              {batches: 900, backToBack: 900, bytesEach: 100},
		"large":                {batches: 5000, backToBack: 5000, bytesEach: 16000},
		"many slow producers":  {batches: 5000, backToBack: 10, bytesEach: 100},
		operations.UsageOthers: {batches: 5000, backToBack: 5000, bytesEach: 100},
	} {
		batches := operations.Batches{Count: s.batches, BackToBack: s.backToBack, Bytes: s.batches * s.bytesEach}
		rows = append(rows, operations.UsageRow{Client: client, Topic: "t", Batches: batches})
	}
	got := AdviseLinger(rows)
	if len(got) != 2 || !strings.Contains(got[0], "900 batches per second, of 100 bytes") || !strings.Contains(got[1], `"small\n"`) {
		t.Errorf("%q", got)
	}
}
