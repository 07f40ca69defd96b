package txn_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// ListTransactions needs no ACL, and its pattern is matched while transactions wait. So the work is bounded.
func TestListRefusesCostlyPatterns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScript(t)
		defer s.coordinator.Close()
		for i := range 2000 {
			req := kmsg.NewPtrInitProducerIDRequest()
			req.TransactionalID, req.TransactionTimeoutMillis = new(fmt.Sprintf("application-%028d", i)), 1000
			s.coordinator.InitProducerID("", req, func(*kmsg.InitProducerIDResponse) {})
		}
		for pattern, want := range map[string]protocol.ErrorCode{
			`application-\d*7`:                           protocol.None,
			"(?:" + strings.Repeat("a", 100) + "){1000}": protocol.InvalidRegularExpression, // too large
			`(?:.*a?.*b?){1000}x`:                        protocol.InvalidRegularExpression, // too large for so many ids
			`a)|(b`:                                      protocol.InvalidRegularExpression,
		} {
			req := kmsg.NewPtrListTransactionsRequest()
			req.TransactionalIDPattern = &pattern
			s.coordinator.ListTransactions(req, func(resp *kmsg.ListTransactionsResponse) {
				if got := protocol.ErrorCode(resp.ErrorCode); got != want || (got == protocol.None) != (len(resp.TransactionStates) == 200) {
					t.Errorf("%.30s: %v and %d ids, want %v", pattern, got, len(resp.TransactionStates), want)
				}
			})
		}
	})
}
