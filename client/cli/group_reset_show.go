package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"kserver/client"
	"kserver/client/command"
)

// clippedNote marks an offset that was outside the partition's range.
const clippedNote = "limited to the partition's offset range"

func showReset(out *output, rows []resetRow) error {
	return out.show(rows, func(w io.Writer) error {
		cells := make([][]string, len(rows))
		for i, r := range rows {
			cells[i] = []string{r.Topic, fmt.Sprint(r.Partition), number(r.Committed), fmt.Sprint(r.New)}
			if r.Clipped {
				cells[i] = append(cells[i], "("+clippedNote+")")
			}
		}
		return Table(w, "TOPIC PARTITION COMMITTED NEW", cells)
	})
}

// resetEffect says how many records a group skips, and how many it reads again. Like lag, it counts offsets.
func resetEffect(rows []resetRow) string {
	var skipped, repeated, deleted int
	for _, r := range rows {
		skipped += int(max(r.skipped, 0))
		repeated += int(max(-r.skipped, 0))
		deleted += int(r.deleted)
	}
	effect := "skips no record"
	if skipped > 0 {
		effect = "skips " + count(skipped, "record")
	}
	if repeated > 0 {
		effect += ", and reads " + count(repeated, "record") + " again"
	}
	if deleted > 0 {
		effect += "; it starts " + count(deleted, "record") + " later than previewed, because those have been deleted since"
	}
	return effect
}

// showResetPlan shows the new offsets. A non-nil refusal is the reason why the reset would fail now.
func showResetPlan(s *session, group string, rows []resetRow, refusal error) error {
	if s.embedded != nil {
		return errors.Join(s.out.showPlan(command.Plan{resetPart(group, rows)}, nil), refusal)
	}
	if err := showReset(s.out, rows); err != nil {
		return err
	}
	s.out.note("after the reset, the group %s", resetEffect(rows))
	s.out.note("this is only the plan, nothing has changed; add --execute to make the change")
	if refusal != nil {
		s.out.note("the change would be refused now: %v", refusal)
	}
	return nil
}

// resetPart returns the plan for a Runner. It pins the new offsets, because most targets move while records are appended.
func resetPart(group string, rows []resetRow) command.PlanPart {
	part, offsets := command.NewPart("group", group, "could be moved"), client.Offsets{}
	for _, r := range rows {
		c := command.Change{What: fmt.Sprintf("%s/%d", r.Topic, r.Partition), New: new(fmt.Sprint(r.New))}
		if r.Committed != nil {
			c.Old = new(fmt.Sprint(*r.Committed))
		}
		if r.Clipped {
			c.Note = clippedNote
		}
		part.Changes = append(part.Changes, c)
		part.AddTopic(r.Topic)
		offsets.Set(r.Topic, r.Partition, r.New)
	}
	pinned, _ := json.Marshal(offsets) // plain values always encode
	part.Pinned, part.Outcome = string(pinned), "The group "+resetEffect(rows)+"."
	return part
}
