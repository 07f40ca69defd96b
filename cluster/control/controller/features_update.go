package controller

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/internal/health"
	"kserver/protocol"
)

// UpgradeType is the direction in which a feature level may change (KIP-584). The values are Kafka's.
type UpgradeType int8

// The upgrade types.
const (
	Upgrade         UpgradeType = 1
	SafeDowngrade   UpgradeType = 2
	UnsafeDowngrade UpgradeType = 3
)

// FeatureUpdate asks for a feature to be finalized at a level.
type FeatureUpdate struct {
	Name  string
	Level int16
	Type  UpgradeType
}

// UpdateFeatures changes finalized feature levels atomically. done gets nil when the new levels are in
// effect. With validateOnly nothing is changed.
func (c *Controller) UpdateFeatures(timeout time.Duration, updates []FeatureUpdate, validateOnly bool, done func(*protocol.Error)) {
	c.askDedicatedControllers(func(controllers []nodeFeatures) {
		var refused *protocol.Error
		c.execute(timeout, func(image *metadata.MetadataImage) (records []metadata.Record) {
			if records, refused = c.planFeatures(image, updates, controllers); validateOnly {
				return nil
			}
			return records
		}, func(err error) {
			if err != nil {
				done(asError(err))
				return
			}
			done(refused)
		})
	})
}

// levelCheckInterval is the time between two attempts of raiseOwnLevel.
const levelCheckInterval = time.Second

// raiseOwnLevel raises kserver.version from 0 as soon as all nodes support it, which means that none runs Kafka.
func (c *Controller) raiseOwnLevel() {
	if c.draft.HasOwnFeatures() {
		return
	}
	term := c.term
	if _, mixed := c.draft.KafkaBroker(); mixed { // the voters need not be asked
		term.levelCheck.Reset(levelCheckInterval, c.raiseOwnLevel)
		return
	}
	c.askDedicatedControllers(func(controllers []nodeFeatures) {
		if c.term != term {
			return
		}
		raise := FeatureUpdate{metadata.KServerFeature, metadata.KServerLevel, Upgrade}
		if records, _ := c.planFeatures(c.draft, []FeatureUpdate{raise}, controllers); len(records) > 0 {
			c.log.Info("raising kserver.version: no node runs Apache Kafka")
			c.write("raise kserver.version", records...)
			return
		}
		term.levelCheck.Reset(levelCheckInterval, c.raiseOwnLevel)
	})
}

// nodeFeatures is what another node supports.
type nodeFeatures struct {
	name      string // for messages, such as "Broker 2"
	supported []metadata.FeatureRange
	err       error // why supported is unknown
}

// askDedicatedControllers calls done, on the executor, with the features of the other voters that are not
// brokers. These nodes do not register, and could not lead at a level that they do not support.
func (c *Controller) askDedicatedControllers(done func([]nodeFeatures)) {
	c.cfg.Executor.Post(func() {
		if c.term == nil || c.cfg.AskFeatures == nil {
			done(nil)
			return
		}
		members := slices.DeleteFunc(c.cfg.Members(), func(m health.Controller) bool {
			_, registered := c.draft.Broker(m.ID)
			return !m.Voter || m.ID == c.cfg.NodeID || registered
		})
		nodes, waiting := make([]nodeFeatures, len(members)), len(members)
		if waiting == 0 {
			done(nil)
		}
		for i, m := range members {
			c.cfg.AskFeatures(m, func(supported []metadata.FeatureRange, err error) {
				c.cfg.Executor.Post(func() {
					nodes[i] = nodeFeatures{fmt.Sprint("Controller ", m.ID), supported, err}
					if waiting--; waiting == 0 {
						done(nodes)
					}
				})
			})
		}
	})
}

// planFeatures returns the records of the updates, or the reason why one of them is refused.
func (c *Controller) planFeatures(image *metadata.MetadataImage, updates []FeatureUpdate, controllers []nodeFeatures) (
	records []metadata.Record, _ *protocol.Error,
) {
	var nodes []nodeFeatures
	for _, b := range image.Brokers() {
		nodes = append(nodes, nodeFeatures{name: fmt.Sprint("Broker ", b.ID), supported: b.Features})
	}
	nodes = append(nodes, controllers...)
	proposed := image.MetadataVersion()
	for _, u := range updates {
		if u.Name == metadata.MetadataVersionFeature {
			proposed = u.Level
		}
	}
	for _, u := range updates {
		current := image.Features()[u.Name]
		if err := cmp.Or(c.checkFeature(image, u), checkNodes(nodes, u, current), checkMetadataVersion(u, current, proposed)); err != nil {
			return nil, err
		}
		if u.Level != current {
			records = append(records, &metadata.FeatureLevelRecord{Name: u.Name, Level: u.Level})
		}
	}
	return records, nil
}

func (u FeatureUpdate) refuse(format string, args ...any) *protocol.Error {
	return protocol.Errorf(protocol.InvalidUpdateVersion, "Invalid update version %d for feature %s. %s",
		u.Level, u.Name, fmt.Sprintf(format, args...))
}

// checkFeature rejects a level that this controller does not support, or that contradicts the upgrade type.
func (c *Controller) checkFeature(image *metadata.MetadataImage, u FeatureUpdate) *protocol.Error {
	current := image.Features()[u.Name]
	supported, ok := metadata.FindFeature(metadata.SupportedFeatures(), u.Name)
	switch {
	case u.Type != Upgrade && u.Type != SafeDowngrade && u.Type != UnsafeDowngrade:
		return u.refuse("The controller does not support the given upgrade type.")
	case u.Level < 0:
		return u.refuse("A feature version cannot be less than 0.")
	case !ok && u.Level == 0:
		return u.refuse("Feature %s not found.", u.Name)
	case !ok:
		return u.refuse("Local controller %d does not support this feature.", c.cfg.NodeID)
	case u.Level < supported.Min || u.Level > supported.Max:
		return u.refuse("Local controller %d only supports versions %d-%d", c.cfg.NodeID, supported.Min, supported.Max)
	case u.Level < current && u.Type == Upgrade:
		return u.refuse("Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade.")
	case u.Level > current && u.Type != Upgrade:
		return u.refuse("Can't downgrade to a newer version.")
	case u.Name == metadata.KServerFeature && u.Level != current && u.Level != metadata.KServerLevel:
		return u.refuse("The controller raises this feature when no node runs Apache Kafka, and it cannot be lowered.")
	}
	return nil
}

// checkNodes rejects a new level that another node does not support. A node that does not respond prevents
// only a higher level.
func checkNodes(nodes []nodeFeatures, u FeatureUpdate, current int16) *protocol.Error {
	if u.Level == 0 || u.Level == current {
		return nil
	}
	for _, n := range nodes {
		switch f, ok := metadata.FindFeature(n.supported, u.Name); {
		case n.err != nil && u.Level > current:
			return u.refuse("%s may not support this level, and does not respond (%v). Start it, or remove it from the quorum.",
				n.name, n.err)
		case n.err != nil:
		case !ok:
			return u.refuse("%s does not support this feature.", n.name)
		case u.Level < f.Min || u.Level > f.Max:
			return u.refuse("%s only supports versions %d-%d", n.name, f.Min, f.Max)
		}
	}
	return nil
}

// checkMetadataVersion rejects a downgrade of metadata.version across a change of the metadata format, and a
// feature that needs a higher metadata.version than proposed, the level after all updates of the request.
func checkMetadataVersion(u FeatureUpdate, current, proposed int16) *protocol.Error {
	switch {
	case u.Name == metadata.MetadataVersionFeature && metadata.FormatChanges(u.Level, current):
		why := "Refusing to perform the requested downgrade because it might delete metadata information."
		if u.Type == UnsafeDowngrade {
			why = "Unsafe metadata downgrade is not supported in this version."
		}
		return protocol.Errorf(protocol.InvalidUpdateVersion, "Unsupported metadata.version downgrade from %d to %d. %s",
			current, u.Level, why)
	case u.Name == metadata.EligibleReplicasFeature && u.Level > 0 && proposed < metadata.EligibleReplicasLevel:
		return u.refuse("%s could not be set to %d because it depends on metadata.version level %d",
			u.Name, u.Level, metadata.EligibleReplicasLevel)
	}
	return nil
}
