package cli

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/client"
)

func newPartitionCommand(environ []string) *cobra.Command {
	cmd := parent(&cobra.Command{
		Use:     "partition",
		Aliases: []string{"partitions"},
		Short:   "Reassign partitions and elect leaders",
		Example: "  kserver partition reassign orders --partition 0 --to 2,3,4\n  kserver partition reassign --list\n" +
			"  kserver partition elect --all",
	})
	c := newConnection(cmd, environ)
	c.outputFlag(cmd)
	cmd.AddCommand(newReassignCommand(c), newElectCommand(c))
	return cmd
}

// selection is the set of partitions that a command line names: by topics, in a file, or all.
type selection struct {
	topics     []string
	partitions []int32 // of the only topic; empty for all partitions of the topics
	all        bool
	file       string
	entries    []fileEntry // the contents of file
}

// parse checks that the command line selects partitions in exactly one way, and reads the file.
func (sel *selection) parse(cmd *cobra.Command, topics []string) (err error) {
	sel.topics = slices.Compact(slices.Sorted(slices.Values(topics)))
	switch ways := countTrue(len(topics) > 0, sel.all, sel.file != ""); {
	case ways == 0:
		return client.Usagef("%s: give topics, --file or --all; see %s --help", short(cmd), cmd.CommandPath())
	case ways > 1:
		return client.Usagef("%s: give only one of topics, --file and --all", short(cmd))
	case len(sel.partitions) > 0 && len(sel.topics) != 1:
		return client.Usagef("%s: --partition needs exactly one topic", short(cmd))
	case sel.file != "":
		sel.entries, err = readPartitionFile(sel.file, cmd.InOrStdin())
	}
	return err
}

func countTrue(conditions ...bool) (n int) {
	for _, c := range conditions {
		if c {
			n++
		}
	}
	return n
}

// resolve returns the selected partitions, sorted by name. It fails if one does not exist.
func (sel *selection) resolve(topics kadm.TopicDetails) (list []kadm.PartitionDetail, err error) {
	names := sel.topics
	if sel.all {
		names = topics.Names()
	}
	var wanted []topicPartition
	for _, e := range sel.entries {
		wanted = append(wanted, e.topicPartition)
	}
	for _, name := range names {
		if !topics.Has(name) {
			return nil, client.TopicError(visible(name), kerr.UnknownTopicOrPartition, "")
		}
		indexes := sel.partitions
		if len(indexes) == 0 {
			indexes = topics[name].Partitions.Numbers()
		}
		for _, index := range indexes {
			wanted = append(wanted, topicPartition{name, index})
		}
	}
	slices.SortFunc(wanted, topicPartition.compare)
	for _, name := range slices.Compact(wanted) {
		t, ok := topics[name.topic]
		if !ok {
			return nil, client.TopicError(visible(name.topic), kerr.UnknownTopicOrPartition, "")
		}
		p, ok := t.Partitions[name.index]
		if !ok {
			return nil, client.Failf(client.ExitNotFound, "topic %s has no partition %d: it has %s",
				name.topic, name.index, count(len(t.Partitions), "partition"))
		}
		list = append(list, p)
	}
	return list, nil
}

func (p topicPartition) compare(o topicPartition) int {
	return cmp.Or(strings.Compare(p.topic, o.topic), cmp.Compare(p.index, o.index))
}

// topicsOf returns the topics of the moves, sorted.
func topicsOf(moves []move) []string {
	names := make([]string, len(moves))
	for i, m := range moves {
		names[i] = m.topic
	}
	slices.Sort(names)
	return slices.Compact(names)
}
