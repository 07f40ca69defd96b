package cli

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
)

// featureLine is a feature of the cluster. Finalized is the level in use, null for none.
type featureLine struct {
	Name      string `json:"name"`
	Min       int16  `json:"min"`
	Max       int16  `json:"max"`
	Finalized *int16 `json:"finalized"`
}

func newFeaturesCommand(c *connection) *cobra.Command {
	var latest, downgrade bool
	cmd := &cobra.Command{
		Use:   "features [NAME=LEVEL...]",
		Short: "Show the supported features and the levels in use, or change the levels",
		Long: "Show which features a broker supports, and the levels that the cluster uses. A new cluster uses the latest levels. A cluster\n" +
			"created by an older version, or taken over from Kafka, keeps its levels until you change them here. Most levels of\n" +
			"metadata.version cannot be lowered again, and nodes of a release that lacks the level can then no longer join.",
		Example: "  kserver cluster features\n  kserver cluster features group.version=1\n  kserver cluster features --latest",
	}
	cmd.Flags().BoolVar(&latest, "latest", false, "use the latest level of every feature")
	cmd.Flags().BoolVar(&downgrade, "downgrade", false, "allow levels lower than the current ones")
	dryRun := dryRunFlag(cmd)
	wanted := make(map[string]int16)
	parse := func(args []string) error {
		for _, arg := range args {
			name, level, ok := strings.Cut(arg, "=")
			n, err := strconv.ParseInt(level, 10, 16)
			if !ok || name == "" || err != nil || n < 0 {
				return client.Usagef("%q: give it as NAME=LEVEL, such as group.version=1", arg)
			}
			wanted[name] = int16(n)
		}
		if latest && len(args) > 0 {
			return client.Usagef("give either feature levels or --latest")
		}
		return nil
	}
	cmd.RunE = c.admin(parse, func(ctx context.Context, s *session, _ []string) error {
		if latest {
			resp, err := s.cluster.versions(ctx)
			if err != nil {
				return err
			}
			for _, f := range features(resp) {
				if f.Finalized == nil || *f.Finalized < f.Max {
					wanted[f.Name] = f.Max
				}
			}
		}
		if err := finalizeFeatures(ctx, s.cluster, wanted, downgrade, *dryRun); err != nil {
			return err
		}
		if *dryRun {
			return s.out.showDryRun(planFeatures(ctx, s.cluster, wanted))
		}
		return showFeatures(ctx, s, wanted)
	})
	return cmd
}

// The upgrade types of UpdateFeatures.
const (
	upgradeFeature       = 1
	safeDowngradeFeature = 2
)

// finalizeFeatures changes the finalized levels of features atomically. With dryRun, the controller only
// validates the change.
func finalizeFeatures(ctx context.Context, cc *clusterClient, levels map[string]int16, downgrade, dryRun bool) error {
	if len(levels) == 0 {
		return nil
	}
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.ValidateOnly = dryRun
	req.TimeoutMillis = int32(cc.conn.Timeout.Milliseconds())
	for _, name := range slices.Sorted(maps.Keys(levels)) {
		update := kmsg.UpdateFeaturesRequestFeatureUpdate{Feature: name, MaxVersionLevel: levels[name], UpgradeType: upgradeFeature}
		if downgrade {
			update.UpgradeType = safeDowngradeFeature
		}
		req.FeatureUpdates = append(req.FeatureUpdates, update)
	}
	resp, err := req.RequestWith(ctx, cc.cl)
	if err != nil {
		return err
	}
	for _, r := range resp.Results { // Kafka 3 accepts or refuses each feature separately
		if resp.ErrorCode == 0 && r.ErrorCode != 0 {
			return brokerError("feature "+r.Feature, r.ErrorCode, r.ErrorMessage)
		}
	}
	return brokerError("feature levels", resp.ErrorCode, resp.ErrorMessage)
}

// showFeatures prints the features as soon as the broker reports the levels that were set.
func showFeatures(ctx context.Context, s *session, set map[string]int16) error {
	resp, err := s.cluster.versions(ctx)
	for err == nil && !hasLevels(resp, set) {
		select {
		case <-time.After(retryPause):
			resp, err = s.cluster.versions(ctx)
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	if err != nil {
		return err
	}
	list := features(resp)
	return s.out.show(list, func(w io.Writer) error {
		rows := make([][]string, len(list))
		for i, f := range list {
			finalized := ""
			if f.Finalized != nil {
				finalized = fmt.Sprint(*f.Finalized)
			}
			rows[i] = []string{f.Name, fmt.Sprint(f.Min), fmt.Sprint(f.Max), finalized}
		}
		return Table(w, "FEATURE MIN MAX FINALIZED", rows)
	})
}

// hasLevels reports whether a response has the given levels. Brokers omit features at level 0.
func hasLevels(resp *kmsg.ApiVersionsResponse, levels map[string]int16) bool {
	now := make(map[string]int16)
	for _, f := range resp.FinalizedFeatures {
		now[f.Name] = f.MaxVersionLevel
	}
	for name, level := range levels {
		if now[name] != level {
			return false
		}
	}
	return true
}

func features(resp *kmsg.ApiVersionsResponse) []featureLine {
	byName := make(map[string]*featureLine)
	for _, f := range resp.SupportedFeatures {
		byName[f.Name] = &featureLine{Name: f.Name, Min: f.MinVersion, Max: f.MaxVersion}
	}
	for _, f := range resp.FinalizedFeatures {
		if byName[f.Name] == nil {
			byName[f.Name] = &featureLine{Name: f.Name}
		}
		byName[f.Name].Finalized = &f.MaxVersionLevel
	}
	list := []featureLine{}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		list = append(list, *byName[name])
	}
	return list
}
