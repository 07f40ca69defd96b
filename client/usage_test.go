package client

import (
	"strings"
	"testing"

	"kserver/protocol/operations"
)

func TestTop(t *testing.T) {
	u := Usage{}
	u.Rows = []operations.UsageRow{
		{User: "a", Client: "x", Software: "new", BytesIn: 2}, {User: "a", Client: "y", Software: "old", BytesOut: 2},
		{User: "b", Client: "x", BytesIn: 3, Errors: 1}, {User: "a", Client: "x", Topic: "t", BytesIn: 1},
	}
	for _, c := range []struct {
		by, order string
		want      operations.UsageRow
	}{
		{"user", "bytes", operations.UsageRow{User: "a", Software: "new, old", BytesIn: 2, BytesOut: 2}},
		{"user", "errors", operations.UsageRow{User: "b", BytesIn: 3, Errors: 1}},
		{"client-id", "in", operations.UsageRow{Client: "x", Software: "new", BytesIn: 5, Errors: 1}},
		{"topic", "bytes", operations.UsageRow{Topic: "t", BytesIn: 1}},
	} {
		if got := u.Top([]string{c.by}, c.order)[0]; got != c.want {
			t.Errorf("by %s and %s: %+v", c.by, c.order, got)
		}
	}
}

// A broker of an earlier release reports its load, but not its CPU.
func TestUnknownCPUIsUnchecked(t *testing.T) {
	var u Usage
	u.Brokers = []operations.BrokerLoad{{Broker: 1, CPU: new(operations.CPUShortage)}, {Broker: 2}}
	if got := u.Unchecked(); len(got) != 1 || !strings.Contains(got[0], "a lack of CPU on broker 2,") {
		t.Errorf("%q", got)
	}
}
