package doctor

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/protocol/operations"
)

// differences asks a running node on which settings and clocks the nodes disagree. It has no finding without such a node.
func differences(ctx context.Context, running kmsg.Requestor) (findings []Finding) {
	const check = "differences"
	if running == nil {
		return nil
	}
	status, err := client.DescribeStatus(ctx, running)
	if err != nil {
		return []Finding{{Warning, check, "not checked: " + err.Error(), "see kserver cluster health"}}
	}
	for _, d := range status.Health.Differences {
		f := Finding{Warning, check, d.String(), "give all brokers the same value, and restart those that change"}
		if d.Key == operations.ClockKey {
			f.Advice = "correct the wrong clock, and run chrony or systemd-timesyncd"
		}
		if d.Serious {
			f.Level = Problem
		}
		findings = append(findings, f)
	}
	return findings
}
