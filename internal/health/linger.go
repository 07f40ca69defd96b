package health

import (
	"cmp"
	"fmt"
	"slices"

	"kserver/protocol/operations"
)

// A producer gains from lingering if its batches are smaller than smallBatchBytes, which is half of the Java client's batch.size,
// and at least minBackToBack of them per second come back to back. At most maxAdvised are named.
const smallBatchBytes, minBackToBack, maxAdvised = 8 << 10, 100, 3

// AdviseLinger names the producers for which a higher linger.ms would save the most batches, with one clause for each.
// producers has a row for each user, client id and topic.
func AdviseLinger(producers []operations.UsageRow) (clauses []string) {
	producers = slices.DeleteFunc(slices.Clone(producers), func(p operations.UsageRow) bool {
		gains := p.Batches.BackToBack >= minBackToBack && p.Batches.BytesEach() < smallBatchBytes
		return !gains || p.Client == operations.UsageOthers
	})
	slices.SortStableFunc(producers, func(a, b operations.UsageRow) int { return cmp.Compare(b.Batches.BackToBack, a.Batches.BackToBack) })
	for _, p := range producers[:min(len(producers), maxAdvised)] {
		clauses = append(clauses, fmt.Sprintf("client %q of user %q sends %.0f batches per second, of %d bytes each, to %s: "+
			"a higher linger.ms would make them fewer and larger", p.Client, p.User, p.Batches.Count, p.Batches.BytesEach(), p.Topic))
	}
	return clauses
}
