package client

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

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

// A broker that cannot report its load is named, and never counts as idle.
func TestUsageNotReported(t *testing.T) {
	address := startBroker(t)
	u, err := DescribeUsage(t.Context(), connect(t, address, PrivateAPIs()...), []int32{1, 2}, operations.DescribeUsage{})
	if err != nil || len(u.NotReported) != 1 || u.NotReported[0].Broker != 2 {
		t.Errorf("with a broker that is gone: %+v, %v", u.NotReported, err)
	}
	unknown := operations.DescribeUsage{View: "future"}
	if u, err := DescribeUsage(t.Context(), connect(t, address, PrivateAPIs()...), []int32{1}, unknown); !errors.Is(err, ErrUnsupported) ||
		len(u.Unchecked()) != 1 {
		t.Errorf("with a view that the broker lacks: %v, %v", u.Unchecked(), err)
	}
	// To other software, a broker advertises no private API, like an earlier release.
	other := connect(t, address, append(PrivateAPIs(), kgo.SoftwareNameAndVersion("other", "1"))...)
	if _, err := DescribeUsage(t.Context(), other, []int32{1}, operations.DescribeUsage{}); !errors.Is(err, ErrUnsupported) {
		t.Errorf("without the API: %v", err)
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
