package adopt

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/engine/journal"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// PlanReturn reports what GiveBack would do, or why it would refuse. It changes nothing.
//
// An error means that the directories could not be inspected. Problems in their contents are Findings.
func PlanReturn(o Options) (*Plan, error) {
	o.ensureDefaults()
	p := newPlan("give back", o)
	owner, metaDir, err := ownerOf(o.FS, o.Dirs)
	if err != nil {
		return nil, err
	}
	p.metaDir = metaDir
	switch owner {
	case unused:
		p.addFinding(Refusal, strings.Join(o.Dirs, ", "), "no directory contains cluster metadata (%s): list all directories of log.dirs", metadataDir)
	case ownedByKafka:
		p.addFinding(Refusal, metaDir, "already belongs to Kafka: Kafka can start on it")
	case takenOver:
		p.addFinding(Refusal, metaDir, "belongs to a quorum that kserver has taken over: there is no way back to Kafka")
	case interrupted:
		p.addFinding(Note, metaDir, "an earlier migration was interrupted: Kafka's metadata is already up to date")
		p.step("rename %s to %s", filepath.Join(metaDir, keptDir), filepath.Join(metaDir, metadataDir))
	}
	found, err := p.inspectDirs()
	if err != nil {
		return nil, err
	}
	if err := errors.Join(p.requireCleanShutdown("start kserver on it and stop it"), p.requireNoJournal(), p.probeLocks()); err != nil {
		return nil, err
	}
	p.requireTxnIndexes(found)
	if owner == ownedByKserver {
		return p, p.planExport()
	}
	if owner != adopted {
		return p, nil
	}
	ours, err := p.read(metadataDir, readOwnLog)
	if err != nil {
		return nil, err
	}
	theirs, err := p.read(keptDir, readKRaftLog)
	if err != nil || p.Refused() {
		return p, err
	}
	p.MetadataVersion = theirs.draft.Image().MetadataVersion()
	p.checkLevels(theirs.draft.Image(), ours.draft.Image())
	p.checkTopicsForKafka(ours.draft.Image())
	p.checkSecretsForKafka(ours.draft.Image())
	p.checkPartitions(ours.draft.Image(), found)
	if p.Refused() {
		return p, nil
	}
	if err := p.returnedRecords(theirs, ours); err != nil {
		return nil, err
	}
	p.Records = len(p.records)
	p.changes(theirs.draft.Image(), ours.draft.Image())
	if p.Records > 0 {
		p.step("append %d records to Kafka's metadata, as segment %s of %s", p.Records, offsetName(theirs.end), filepath.Join(metaDir, keptDir))
	}
	p.step("write broker epoch %d, from Kafka's last registration, to %s", p.brokerEpoch, engine.CleanShutdownFile)
	p.step("remove kserver's metadata log and rename %s to %s", filepath.Join(metaDir, keptDir), filepath.Join(metaDir, metadataDir))
	return p, nil
}

// read reads a metadata log. If the log is damaged, read adds a refusal and returns nil.
func (p *Plan) read(name string, readLog func(fsys vfs.FS, dir, clusterID string) (*kraftLog, error)) (*kraftLog, error) {
	path := filepath.Join(p.metaDir, name)
	log, err := readLog(p.o.FS, path, p.ClusterID)
	if errors.Is(err, ErrDamaged) {
		p.addFinding(Refusal, path, "%v", err)
		return nil, nil
	}
	return log, err
}

// requireNoJournal refuses a directory with a leftover commit journal, which holds records that the segments lack.
func (p *Plan) requireNoJournal() error {
	for _, dir := range p.o.Dirs {
		left, err := exists(p.o.FS, filepath.Join(dir, journal.DirName))
		if err != nil {
			return err
		}
		if left {
			p.addFinding(Refusal, filepath.Join(dir, journal.DirName),
				"remains from an unclean shutdown and holds records that are not in the segments yet: start kserver on it and stop it")
		}
	}
	return nil
}

// requireTxnIndexes refuses damaged transaction indexes. Kafka does not rebuild them, and would serve aborted records.
func (p *Plan) requireTxnIndexes(found map[engine.TopicPartition]foundPartition) {
	byName := func(a, b engine.TopicPartition) int { return strings.Compare(a.String(), b.String()) }
	for _, tp := range slices.SortedFunc(maps.Keys(found), byName) {
		for _, problem := range found[tp].Problems {
			if strings.HasSuffix(problem.File, ".txnindex") {
				p.addFinding(Refusal, filepath.Join(p.o.Dirs[found[tp].dir], tp.String(), problem.File),
					"is damaged: start kserver, and read the partition from this broker with read_committed, which rebuilds the index")
			}
		}
	}
}

// checkTopicsForKafka refuses tiered topics, whose remote records Kafka cannot read, and names the
// settings that only kserver has.
func (p *Plan) checkTopicsForKafka(image *metadata.MetadataImage) {
	for t := range image.Topics() {
		if configs.Tiered(t.Configs) {
			p.addFinding(Refusal, t.Name, "is in kserver's tiered storage, which Kafka cannot read: copy it to a topic that is not tiered, "+
				"and delete it")
		}
		for _, key := range slices.Sorted(maps.Keys(t.Configs)) {
			if d, ok := configs.TopicDef(key); ok && d.Ours {
				p.addFinding(Warning, t.Name, "sets %s, which has no effect in Apache Kafka: delete the setting", key)
			}
		}
	}
}

// checkSecretsForKafka refuses the dynamic secrets that are encrypted for this node, which Kafka would take literally.
func (p *Plan) checkSecretsForKafka(image *metadata.MetadataImage) {
	settings := image.Configs(metadata.BrokerResource(fmt.Sprint(p.NodeID)))
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		if configs.IsSealed(key, settings[key]) {
			p.addFinding(Refusal, "metadata", "the dynamic setting %s is encrypted for kserver: move it into the node's file", key)
		}
	}
}

// checkLevels reports what depends on the feature levels that were raised since the adoption. Kafka keeps its own.
func (p *Plan) checkLevels(theirs, ours *metadata.MetadataImage) {
	var raised []string
	for _, name := range slices.Sorted(maps.Keys(ours.Features())) {
		own := name == metadata.KServerFeature || name == metadata.MetadataVersionFeature
		if level := theirs.Features()[name]; level < ours.Features()[name] && !own {
			raised = append(raised, fmt.Sprintf("%s=%d", name, level))
		}
	}
	if len(raised) > 0 {
		p.addFinding(Warning, "metadata", "Kafka keeps its lower feature levels (%s): clients that need the higher levels stop working",
			strings.Join(raised, ", "))
	}
	if theirs.MetadataVersion() >= metadata.SubnetACLLevel {
		return
	}
	for _, r := range ours.ACLs().All() {
		if r.ForSubnet() && !theirs.ACLs().Has(*r) {
			p.addFinding(Refusal, "metadata", "an ACL is for the subnet %s, which Kafka's %s %d does not allow: delete the ACL first",
				r.Host, metadata.MetadataVersionFeature, theirs.MetadataVersion())
		}
	}
}

// dropELR prepares a partition for a controller without eligible leader replicas, which elects only from the ISR.
func dropELR(p *metadata.Partition) {
	if len(p.ISR) == 0 {
		p.ISR = p.ELR
	}
	p.ELR, p.LastKnownELR = nil, nil
}

// returnedRecords computes the records that bring Kafka's metadata up to date with kserver's. Every
// partition ends without a leader and in a new epoch, as after a shutdown of Kafka.
func (p *Plan) returnedRecords(theirs, ours *kraftLog) error {
	empty := metadata.NewDraft(p.ClusterID).Image()
	records := metadata.Difference(empty, ours.draft.Image())
	for _, r := range records {
		if part, ok := r.(*metadata.PartitionRecord); ok {
			part.Leader = metadata.NoLeader
			part.LeaderEpoch++
			part.PartitionEpoch++
			if theirs.draft.Image().Features()[metadata.EligibleReplicasFeature] == 0 {
				dropELR(&part.Partition)
			}
		}
	}
	left, err := imageOf(p.ClusterID, records)
	if err != nil {
		return err
	}
	if b, ok := theirs.draft.Image().Broker(p.NodeID); ok {
		p.brokerEpoch = b.Epoch
	}
	p.records = nil
	for _, r := range metadata.Difference(theirs.draft.Image(), left) {
		switch r := r.(type) {
		case *metadata.FeatureLevelRecord:
			continue // Kafka keeps its own
		case *metadata.ConfigRecord:
			if r.Resource.Type == metadata.ResourceNotes {
				continue
			}
		case *metadata.ProducerIDsRecord:
			r.BrokerID, r.BrokerEpoch = p.NodeID, p.brokerEpoch
		}
		p.records = append(p.records, r)
	}
	return nil
}

// imageOf returns the image that results from replaying records.
func imageOf(clusterID string, records []metadata.Record) (*metadata.MetadataImage, error) {
	data, err := metadata.EncodeBatches(records, 0, 0, 0)
	if err != nil {
		return nil, err
	}
	draft := metadata.NewDraft(clusterID)
	for len(data) > 0 {
		b, rest, err := recordbatch.Next(data)
		if err != nil {
			return nil, err
		}
		if err := draft.Apply(b); err != nil {
			return nil, err
		}
		data = rest
	}
	return draft.Image(), nil
}

// changes marks the topics that were created, expanded or deleted since the adoption.
func (p *Plan) changes(theirs, ours *metadata.MetadataImage) {
	for i := range p.Topics {
		now, _ := ours.Topic(p.Topics[i].Name)
		before, known := theirs.TopicByID(now.ID)
		switch {
		case !known:
			p.Topics[i].Change = "created"
		case len(before.Partitions) < len(now.Partitions):
			p.Topics[i].Change = "more partitions"
		}
	}
	for t := range theirs.Topics() {
		if _, ok := ours.TopicByID(t.ID); !ok {
			p.Topics = append(p.Topics, Topic{Name: t.Name, ID: t.ID.String(), Partitions: len(t.Partitions), Change: "deleted"})
		}
	}
}

// GiveBack builds the plan and executes it unless it is refused. After an error or a crash, run it again.
func GiveBack(o Options) (*Plan, error) { return planAndExecute(o, PlanReturn, (*Plan).giveBack) }

func (p *Plan) giveBack() error {
	fsys, dir := p.o.FS, p.metaDir
	owner, _, err := ownerOf(fsys, p.o.Dirs)
	if err != nil {
		return err
	}
	switch owner {
	case ownedByKserver:
		return p.export()
	case adopted:
		if err := p.appendToKafkaLog(); err != nil {
			return fmt.Errorf("adopt: write Kafka's metadata: %w", err)
		}
		if err := p.markClean(); err != nil {
			return err
		}
		scratch := filepath.Join(dir, keptDir, scratchDir)
		if err := fsys.RemoveAll(scratch); err != nil {
			return err
		}
		if err := fsys.Rename(filepath.Join(dir, metadataDir), scratch); err != nil {
			return err
		}
		if err := errors.Join(fsys.SyncDir(dir), fsys.SyncDir(filepath.Join(dir, keptDir))); err != nil {
			return err
		}
	}
	if err := restoreKafkaDir(fsys, dir); err != nil {
		return err
	}
	place := filepath.Join(dir, metadataDir)
	return errors.Join(fsys.RemoveAll(filepath.Join(place, scratchDir)), fsys.SyncDir(place))
}

// appendToKafkaLog writes the records as a new segment of Kafka's log, in the log's last epoch, as
// Kafka would if it were the only voter.
func (p *Plan) appendToKafkaLog() error {
	if len(p.records) == 0 {
		return nil
	}
	fsys, dir := p.o.FS, filepath.Join(p.metaDir, keptDir)
	log, err := readKRaftLog(fsys, dir, p.ClusterID)
	if err != nil {
		return err
	}
	batches, err := metadata.EncodeBatches(p.records, log.end, log.epoch, p.o.Now().UnixMilli())
	if err != nil {
		return err
	}
	path := filepath.Join(dir, offsetName(log.end)+segmentSuffix)
	info, err := fsys.Stat(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err == nil && info.Size > 0 {
		return fmt.Errorf("%w: %s already exists", ErrDamaged, path)
	}
	return vfs.ReplaceFileDurably(fsys, dir, path, batches)
}

// markClean writes Kafka's clean shutdown file with the broker epoch of its last registration. With
// any other epoch, Kafka's controller treats the shutdown as unclean and the replicas as not
// eligible to lead (KIP-966). markClean first removes the remains of a journal, because Kafka does
// not start with such a directory.
func (p *Plan) markClean() error {
	for _, dir := range p.o.Dirs {
		if err := p.o.FS.RemoveAll(filepath.Join(dir, journal.DeletedDirName)); err != nil {
			return err
		}
		text := fmt.Sprintf(`{"version":0,"brokerEpoch":%d}`, p.brokerEpoch)
		if err := vfs.ReplaceFileDurably(p.o.FS, dir, filepath.Join(dir, engine.CleanShutdownFile), []byte(text)); err != nil {
			return err
		}
	}
	return nil
}
