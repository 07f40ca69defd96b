package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/client/command"
)

func newTransactionCommand(environ []string) *cobra.Command {
	cmd := parent(&cobra.Command{
		Use:        "transaction",
		Aliases:    []string{"transactions"},
		SuggestFor: []string{"txn", "txns"},
		Short:      "List, describe and abort transactions",
	})
	c := newConnection(cmd, environ)
	c.outputFlag(cmd)
	cmd.AddCommand(newTransactionListCommand(c), newTransactionDescribeCommand(c), newTransactionAbortCommand(c), newAbortHangingCommand(c))
	return cmd
}

// transactionStates are the states by which transaction list can filter.
var transactionStates = []string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort"}

// transactionLine is a row of transaction list.
type transactionLine struct {
	ID          string `json:"transactional_id"`
	Coordinator int32  `json:"coordinator"`
	ProducerID  int64  `json:"producer_id"`
	State       string `json:"state"`
}

func newTransactionListCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the transactional ids of the cluster",
		Example: "  kserver transaction list\n  kserver transaction list --state Ongoing",
		Args:    exactly(),
	}
	var states []string
	cmd.Flags().StringSliceVar(&states, "state", nil, "list only transactions in these `states`: "+strings.Join(transactionStates, ", "))
	completeWith(cmd, "state", transactionStates...)
	check := func([]string) error {
		for _, state := range states {
			if !slices.Contains(transactionStates, state) {
				return client.Usagef("unknown state %s; the states are %s", state, strings.Join(transactionStates, ", "))
			}
		}
		return nil
	}
	cmd.RunE = c.admin(check, func(ctx context.Context, s *session, _ []string) error {
		if err := s.cluster.need(ctx, "listing transactions", kmsg.ListTransactions); err != nil {
			return err
		}
		listed, err := s.cluster.adm.ListTransactions(ctx, nil, states)
		if err != nil {
			return err
		}
		open, err := describeOpen(ctx, s.cluster, listed)
		if err != nil {
			return err
		}
		type listedTransaction struct {
			transactionLine
			StartMs    *int64            `json:"start_ms,omitempty"`
			Partitions []memberPartition `json:"partitions,omitempty"`
		}
		lines := []listedTransaction{}
		for _, t := range listed.Sorted() {
			d := open[t.TxnID]
			lines = append(lines, listedTransaction{transactionLine{t.TxnID, t.Coordinator, t.ProducerID, t.State}, d.StartMs, d.Partitions})
		}
		return s.out.show(lines, func(w io.Writer) error {
			rows := make([][]string, len(lines))
			for i, t := range lines {
				rows[i] = []string{t.ID, fmt.Sprint(t.Coordinator), fmt.Sprint(t.ProducerID), t.State, "", ""}
				if t.StartMs != nil {
					rows[i][4], rows[i][5] = time.Since(time.UnixMilli(*t.StartMs)).Round(time.Second).String(), fmt.Sprint(len(t.Partitions))
				}
			}
			return Table(w, "TRANSACTIONAL-ID COORDINATOR PRODUCER STATE OPEN-FOR PARTITIONS", rows)
		})
	})
	return cmd
}

// describeOpen describes the listed transactions that are still open.
func describeOpen(ctx context.Context, cc *clusterClient, listed kadm.ListedTransactions) (map[string]transactionDescription, error) {
	var ids []string
	for id, t := range listed {
		if t.State == "Ongoing" {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 { // without ids, kadm describes all
		return nil, nil
	}
	described, err := cc.adm.DescribeTransactions(ctx, ids...)
	open := make(map[string]transactionDescription)
	for id, d := range described {
		if d.Err == nil && d.State == "Ongoing" {
			open[id] = newTransactionDescription(d)
		}
	}
	return open, err
}

// transactionDescription is the output of transaction describe.
type transactionDescription struct {
	transactionLine
	ProducerEpoch int16 `json:"producer_epoch"`
	TimeoutMs     int32 `json:"timeout_ms"`
	// StartMs is when the last transaction began, in milliseconds since 1970; null without one.
	StartMs *int64 `json:"start_ms"`
	// Partitions are those on which the transaction has not ended.
	Partitions []memberPartition `json:"partitions"`
}

func newTransactionDescribeCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:               "describe TRANSACTIONAL-ID...",
		Short:             "Show the state, producer and partitions of transactions",
		Example:           "  kserver transaction describe billing-1",
		Args:              names("transactional id"),
		ValidArgsFunction: c.transactionalIDs(0),
	}
	cmd.RunE = c.admin(nil, func(ctx context.Context, s *session, ids []string) error {
		described := []transactionDescription{}
		var failures tally
		for _, id := range ids {
			t, err := describeTransaction(ctx, s.cluster, id)
			if failures.add(err) {
				described = append(described, t)
			}
		}
		err := s.out.show(described, func(w io.Writer) error {
			for i, t := range described {
				if i > 0 {
					fmt.Fprintln(w)
				}
				if err := t.print(w); err != nil {
					return err
				}
			}
			return nil
		})
		return errors.Join(err, failures.err())
	})
	return cmd
}

func describeTransaction(ctx context.Context, cc *clusterClient, id string) (t transactionDescription, err error) {
	if err := cc.need(ctx, "describing transactions", kmsg.DescribeTransactions); err != nil {
		return t, err
	}
	all, err := cc.adm.DescribeTransactions(ctx, id)
	if err != nil {
		return t, err
	}
	d := all[id]
	switch {
	case errors.Is(d.Err, kerr.TransactionalIDNotFound):
		return t, client.Failf(client.ExitNotFound, "there is no transactional id %s; kserver transaction list lists all IDs", id)
	case d.Err != nil:
		return t, client.ResponseError("transaction "+id, d.Err, "")
	}
	return newTransactionDescription(d), nil
}

func newTransactionDescription(d kadm.DescribedTransaction) transactionDescription {
	t := transactionDescription{
		transactionLine: transactionLine{d.TxnID, d.Coordinator, d.ProducerID, d.State},
		ProducerEpoch:   d.ProducerEpoch, TimeoutMs: d.TimeoutMillis, Partitions: []memberPartition{},
	}
	if d.StartTimestamp >= 0 {
		t.StartMs = &d.StartTimestamp
	}
	for _, topic := range d.Topics.Sorted() {
		for _, p := range topic.Partitions {
			t.Partitions = append(t.Partitions, memberPartition{topic.Topic, p})
		}
	}
	return t
}

func (t *transactionDescription) print(w io.Writer) error {
	began := "never"
	if t.StartMs != nil {
		began = humanize.Time(time.UnixMilli(*t.StartMs))
	}
	_, err := fmt.Fprintf(w, "transaction  %s\nstate        %s\nproducer     %d, epoch %d\ncoordinator  %d\ntimeout      %v\nbegan        %s\n",
		visible(t.ID), t.State, t.ProducerID, t.ProducerEpoch, t.Coordinator, time.Duration(t.TimeoutMs)*time.Millisecond, began)
	if err != nil || len(t.Partitions) == 0 {
		return err
	}
	rows := make([][]string, len(t.Partitions))
	for i, p := range t.Partitions {
		rows[i] = []string{p.Topic, fmt.Sprint(p.Partition)}
	}
	fmt.Fprintln(w)
	return Table(w, "TOPIC PARTITION", rows)
}

func newTransactionAbortCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "abort TRANSACTIONAL-ID...",
		Short: "Abort open transactions and fence their producers",
		Long: `Abort open transactions. Consumers with read_committed never see the records of an aborted transaction. The producer is
fenced: it cannot send any more records until it restarts. Without this command a transaction ends when its producer commits or
aborts it, or when it times out.`,
		Example:           "  kserver transaction abort billing-1",
		Args:              names("transactional id"),
		ValidArgsFunction: c.transactionalIDs(0),
	}
	dryRun := dryRunFlag(cmd)
	cmd.RunE = c.admin(nil, func(ctx context.Context, s *session, ids []string) error {
		if *dryRun {
			return s.out.showDryRun(planAbort(ctx, s.cluster, ids))
		}
		var failures tally
		for _, id := range ids {
			if failures.add(abortTransaction(ctx, s.cluster, id)) {
				s.out.note("aborted the transaction of %s", id)
			}
		}
		return failures.err()
	})
	return cmd
}

// openTransaction describes a transaction that can be aborted.
func openTransaction(ctx context.Context, cc *clusterClient, id string) (transactionDescription, error) {
	t, err := describeTransaction(ctx, cc, id)
	if err == nil && t.State != "Ongoing" {
		err = client.Failf(client.ExitFailed, "%s has no open transaction: its state is %s", id, t.State)
	}
	return t, err
}

// planAbort shows what aborting transactions would do. Kafka has no dry run for this.
func planAbort(ctx context.Context, cc *clusterClient, ids []string) (command.Plan, error) {
	plan := command.Plan{}
	var failures tally
	for _, id := range ids {
		t, err := openTransaction(ctx, cc, id)
		if !failures.add(err) {
			continue
		}
		part := command.NewPart("transaction", id, "could be aborted")
		part.Change("state", t.State, "CompleteAbort")
		for _, p := range t.Partitions {
			part.Remove(fmt.Sprintf("records in %s/%d", p.Topic, p.Partition), "open")
		}
		if t.StartMs != nil {
			part.Note("It began at %s.", time.UnixMilli(*t.StartMs).UTC().Format(time.RFC3339))
		}
		part.Note("Consumers with read_committed will never see its records. Producer %d, epoch %d, is fenced until it restarts.", t.ProducerID, t.ProducerEpoch)
		plan = append(plan, part)
	}
	return plan, failures.err()
}

// abortTransaction sends InitProducerId, as a new producer with this transactional ID would.
func abortTransaction(ctx context.Context, cc *clusterClient, id string) error {
	t, err := openTransaction(ctx, cc, id)
	if err != nil {
		return err
	}
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &id, t.TimeoutMs
	resp, err := req.RequestWith(ctx, cc.cl)
	if err != nil {
		return err
	}
	// The coordinator returns CONCURRENT_TRANSACTIONS while it aborts. Success means that the
	// transaction had already ended.
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil && !errors.Is(err, kerr.ConcurrentTransactions) {
		return client.ResponseError("transaction "+id, err, "")
	}
	return nil
}

// transactionalIDs completes transactional IDs. The parameter most limits how many arguments are
// completed; 0 means no limit.
func (c *connection) transactionalIDs(most int) completion {
	return c.ask(most, func(ctx context.Context, s *session) ([]string, error) {
		listed, err := s.cluster.adm.ListTransactions(ctx, nil, nil)
		return listed.TransactionalIDs(), err
	})
}
