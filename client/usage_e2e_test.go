//go:build e2e

package client

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/protocol/operations"
)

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
