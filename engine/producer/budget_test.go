package producer

import (
	"slices"
	"testing"

	"kserver/protocol/recordbatch"
)

// Neither a flood of refused batches nor open transactions cost another partition its active producers.
func TestTrimSparesBystanders(t *testing.T) {
	const limit, now = 1000, 1_800_000_000_000
	batch := func(id int64, txn bool) recordbatch.Batch {
		b := recordbatch.NewBuilder(recordbatch.BuilderConfig{Producer: &recordbatch.Producer{ID: id}, Transactional: txn})
		b.Append(now, nil, nil)
		built, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		return built
	}
	for name, flood := range map[string]func(*State, recordbatch.Batch){
		"guards":       func(p *State, b recordbatch.Batch) { p.Guard(b, now+1) },
		"transactions": (*State).Apply,
	} {
		budget := NewBudget(limit, nil)
		bystander, flooded := budget.NewState(), budget.NewState()
		bystander.Apply(batch(1, false))
		guard := bystander.Guard(batch(2, true), now)
		for id := range int64(limit - 10) {
			flood(flooded, batch(100+id, true))
		}
		budget.Trim(slices.Values([]*State{bystander, flooded}), now+2)
		if _, known := bystander.Duplicate(batch(1, false)); !known || bystander.CheckBegin(batch(2, true), guard) != nil {
			t.Errorf("%s: the bystander has lost its producer or its guard", name)
		}
		if name == "guards" && budget.Crowded() {
			t.Errorf("%d entries are left", budget.Entries())
		}
	}
}
