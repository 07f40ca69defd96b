package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/client/command"
)

// movingLine is a reassignment in progress. Size is the bytes that its new replicas have to copy in
// all, and Copied the part that they have. Both are null if they are unknown.
type movingLine struct {
	Topic     string   `json:"topic"`
	Partition int32    `json:"partition"`
	From      []int32  `json:"from"`
	To        []int32  `json:"to"`
	Size      *int64   `json:"size"`
	Copied    *int64   `json:"copied"`
	Waiting   []string `json:"waiting"`
}

// listMoves shows the reassignments in progress among the partitions.
func listMoves(ctx context.Context, s *session, l *layout, partitions []kadm.PartitionDetail) error {
	partitions = slices.DeleteFunc(partitions, func(p kadm.PartitionDetail) bool { return !l.isMoving(p) })
	d := s.cluster.disks(ctx, partitions)
	list := []movingLine{}
	for i, p := range partitions {
		r := l.remaining(partitions[i:i+1], d)
		line := movingLine{Topic: p.Topic, Partition: p.Partition, From: l.original(p), To: l.target(p), Waiting: orEmpty(r.waiting)}
		if d.knowsSize(p) {
			line.Size, line.Copied = &r.size, new(r.size-r.left)
		}
		list = append(list, line)
	}
	return s.out.show(list, func(w io.Writer) error {
		if len(list) == 0 {
			_, err := fmt.Fprintln(w, "no reassignment is in progress")
			return err
		}
		rows := make([][]string, len(list))
		for i, m := range list {
			rows[i] = []string{
				m.Topic, fmt.Sprint(m.Partition), ids(m.From), ids(m.To), knownSize(m.Copied), knownSize(m.Size), strings.Join(m.Waiting, "; "),
			}
		}
		return Table(w, "TOPIC PARTITION FROM TO COPIED SIZE WAITING", rows)
	})
}

// cancelMoves cancels the reassignments in progress among the partitions.
func cancelMoves(ctx context.Context, s *session, l *layout, partitions []kadm.PartitionDetail, dryRun bool) error {
	moves := l.reversals(partitions)
	if dryRun {
		if err := s.cluster.mayAlterCluster(ctx); err != nil {
			return err
		}
		part := command.NewPart("partitions", "", "could be cancelled")
		part.Title = count(len(moves), "reassignment") + " could be cancelled"
		for _, m := range moves {
			part.Change("target replicas of "+m.String(), ids(m.from), ids(m.to))
		}
		return s.out.showPlan(command.Plan{part}, command.Plan{part})
	}
	if err := revertMoves(s, moves, assigned); err != nil {
		return err
	}
	for _, id := range l.draining {
		if slices.ContainsFunc(moves, func(m move) bool { return slices.Contains(m.to, id) }) {
			s.out.note("node %d is draining, so the controller moves its replicas again; to stop that: kserver cluster drain %d --cancel", id, id)
		}
	}
	return showMoves(s.out, moves, "no longer being reassigned", "no reassignment is in progress")
}

// reversals returns, for each of the partitions that is being reassigned, the way back from its target.
func (l *layout) reversals(partitions []kadm.PartitionDetail) (moves []move) {
	for _, p := range partitions {
		if l.isMoving(p) {
			moves = append(moves, move{nameOf(p), l.target(p), l.original(p)})
		}
	}
	return moves
}

// revertMoves cancels the reassignments of the moves' partitions, and removes their throttle as Kafka's tool does.
func revertMoves(s *session, moves []move, o origin) error {
	if len(moves) == 0 {
		return nil
	}
	cancellations := make([]move, len(moves))
	for i, m := range moves {
		cancellations[i].topicPartition = m.topicPartition
	}
	if err := s.cluster.startMoves(cancellations, o); err != nil {
		return err
	}
	ctx, cancel := s.cluster.step()
	defer cancel()
	if err := s.cluster.removeKafkaThrottle(ctx, topicsOf(moves)); err != nil {
		s.out.note("warning: the topics may still have a throttle: %v", s.cluster.explain(err))
	}
	return nil
}
