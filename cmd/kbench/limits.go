package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"kserver/cmd/kbench/internal/limits"
	"kserver/cmd/kbench/internal/report"
)

func newLimitsCommand() *cobra.Command {
	var dir, jsonFile string
	var each time.Duration
	cmd := &cobra.Command{
		Use:   "limits",
		Short: "Measure the limits of the machine's disk, network and memory",
		Long: `Measure the machine's limits: synced writes, sendfile over loopback, memory copies and round trips.

With --limits, the other commands compare their results with these limits. Use a directory on the broker's disk.`,
		Args: usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if each <= 0 {
				return fmt.Errorf("%w: --limits-time must be positive", errUsage)
			}
			l, err := limits.Measure(cmd.Context(), dir, each)
			if err != nil {
				return err
			}
			if jsonFile != "" {
				if err := report.WriteJSON(jsonFile, l); err != nil {
					return err
				}
			}
			return report.WriteRows(cmd.OutOrStdout(), report.LimitRows(l))
		},
	}
	registerLimits(cmd.Flags(), &dir, &each)
	cmd.Flags().StringVar(&jsonFile, "json", "", "also write the result to this file")
	return cmd
}
