package main

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"kserver/client/command"
	"kserver/cmd/kbench/internal/report"
	"kserver/cmd/kbench/scenario"
)

// confirmation returns the command line that runs the workload of a search once more, at the rate of the step that is its result.
// given holds the flags of the search, as givenFlags has read them.
func (o *capacityOptions) confirmation(given map[string]string, best *report.Step, partitions int) string {
	single := newE2ECommand()
	if o.consume.consumers == 0 {
		single = newProduceCommand()
	}
	// These have other defaults in the single run, or the search has chosen them.
	given["rate"] = strconv.FormatFloat(math.Floor(best.Rate*100)/100, 'f', -1, 64)
	given["producers"], given["consumers"] = strconv.Itoa(best.Producers), strconv.Itoa(min(o.consume.consumers, partitions))
	given["duration"] = o.common.Duration.String()
	if o.common.Partitions > 0 {
		given["partitions"] = strconv.Itoa(partitions)
	}
	if o.common.Temporary {
		given["temporary-topic"] = "true"
	}
	if o.produce.BatchRecords == 0 {
		given["batch-size"] = exactSize(uint64(o.produce.BatchBytes))
	}
	if !o.common.raw() {
		given["linger"] = o.produce.Linger.String()
	}
	return commandLine(single, given)
}

// trafficConfirmation is confirmation for recorded traffic. times and producers are the factors of its rates and its producers.
// It returns "" if the traffic has not come from a file.
func (o *capacityOptions) trafficConfirmation(given map[string]string, times, producers float64) string {
	if o.file == "" {
		return ""
	}
	for _, name := range append([]string{scenario.TrafficFlag}, searchFlags...) {
		delete(given, name)
	}
	given["scale"], given["duration"] = strconv.FormatFloat(times, 'g', 3, 64), o.common.Duration.String()
	if producers != 1 {
		given["scale-producers"] = strconv.FormatFloat(producers, 'g', -1, 64)
	}
	return commandLine(newRunCommand(), given, command.Quote(o.file))
}

// commandLine returns a command with those of the given flags that it has.
func commandLine(single *cobra.Command, given map[string]string, args ...string) string {
	words := append([]string{"kbench", single.Name()}, args...)
	single.Flags().VisitAll(func(flag *pflag.Flag) {
		switch value, set := given[flag.Name]; {
		case !set || slices.Contains([]string{"json", "report"}, flag.Name): // it must not overwrite the result of the search
		case flag.NoOptDefVal == "":
			words = append(words, "--"+flag.Name, command.Quote(value))
		case value == flag.NoOptDefVal:
			words = append(words, "--"+flag.Name)
		default:
			words = append(words, fmt.Sprintf("--%s=%s", flag.Name, command.Quote(value)))
		}
	})
	return strings.Join(words, " ")
}

// givenFlags returns the flags that are set, with values that a command line can take.
func givenFlags(f *pflag.FlagSet) map[string]string {
	given := map[string]string{}
	f.Visit(func(flag *pflag.Flag) { given[flag.Name] = flagText(flag) })
	return given
}
