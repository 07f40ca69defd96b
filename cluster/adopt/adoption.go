package adopt

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/engine/vfs"
)

// minMetadataVersion is the oldest metadata.version that can be adopted, 3.7-IV2. It is the first level with
// log directory ids, which GiveBack needs for the records that it writes. Its records are the same as
// those of metadata.MinMetadataVersion.
const minMetadataVersion = 17

// PlanAdoption reports what Adopt would do, or why it would refuse. It changes nothing.
//
// An error means that the directories could not be inspected. Problems in their contents are Findings.
func PlanAdoption(o Options) (*Plan, error) {
	o.ensureDefaults()
	p := newPlan("adopt", o)
	owner, metaDir, err := ownerOf(o.FS, o.Dirs)
	if err != nil {
		return nil, err
	}
	p.metaDir = metaDir
	from := metadataDir
	switch owner {
	case unused:
		p.addFinding(Refusal, strings.Join(o.Dirs, ", "), "no directory contains KRaft metadata (%s): list all directories of log.dirs and metadata.log.dir", metadataDir)
	case ownedByKafka:
		if onlyFormatted(o.FS, metaDir) {
			p.addFinding(Refusal, metaDir, "%s", formattedAdvice)
			return p, nil
		}
	case adopted:
		p.addFinding(Refusal, metaDir, "is already adopted: kserver can start on it")
	case ownedByKserver:
		p.addFinding(Refusal, metaDir, "was created by kserver: there is nothing to adopt")
	case takenOver:
		p.addFinding(Refusal, metaDir, "belongs to a quorum that kserver has taken over: there is nothing to adopt")
	case interrupted:
		from = keptDir
		p.addFinding(Note, metaDir, "an earlier migration was interrupted and will be rolled back first")
		p.step("rename %s to %s", filepath.Join(metaDir, keptDir), filepath.Join(metaDir, metadataDir))
	}
	found, err := p.inspectDirs()
	if err != nil {
		return nil, err
	}
	if err := errors.Join(p.requireCleanShutdown("start Kafka on it and stop it cleanly, so that Kafka recovers its logs"), p.requireNoJournal(), p.probeLocks()); err != nil {
		return nil, err
	}
	if owner != ownedByKafka && owner != interrupted {
		return p, nil
	}
	log, err := readKRaftLog(o.FS, filepath.Join(metaDir, from), p.ClusterID)
	if errors.Is(err, ErrDamaged) {
		p.addFinding(Refusal, filepath.Join(metaDir, from), "%v", err)
		return p, nil
	}
	if err != nil {
		return nil, err
	}
	p.checkMetadata(log)
	if err := p.checkSettings(log.draft.Image(), found); err != nil {
		return nil, err
	}
	p.checkPartitions(log.draft.Image(), found)
	if err := p.checkFormats(found); err != nil {
		return nil, err
	}
	if p.Refused() {
		return p, nil
	}
	p.records = p.adoptedRecords(log.draft.Image(), found)
	p.Records = len(p.records)
	p.step("write a metadata log of %d records with the topics, settings, quotas and producer ids above", p.Records)
	p.step("rename %s to %s, without changing its contents", filepath.Join(metaDir, metadataDir), filepath.Join(metaDir, keptDir))
	p.step("put kserver's metadata log in its place, with a %s that keeps Kafka from starting", quorumStateFile)
	return p, nil
}

func (p *Plan) step(format string, args ...any) {
	p.Steps = append(p.Steps, fmt.Sprintf(format, args...))
}

// probeLocks refuses directories that a broker has locked. It creates no lock file.
func (p *Plan) probeLocks() error {
	if p.o.locked {
		return nil
	}
	for _, dir := range p.o.Dirs {
		there, err := exists(p.o.FS, filepath.Join(dir, engine.LockFile))
		if err != nil {
			return err
		}
		if !there {
			continue
		}
		held, err := lockDirs(p.o.FS, []string{dir})
		if errors.Is(err, vfs.ErrLocked) {
			p.addFinding(Refusal, dir, "is in use by a broker: stop it first")
			continue
		}
		if err := errors.Join(err, held.release()); err != nil {
			return err
		}
	}
	return nil
}

// checkMetadata adds findings for the parts of Kafka's metadata that kserver cannot adopt or does not use.
func (p *Plan) checkMetadata(log *kraftLog) {
	image := log.draft.Image()
	level := image.MetadataVersion()
	p.MetadataVersion = level
	switch {
	case level == 0:
		p.addFinding(Refusal, "metadata", "has no %s: this directory was formatted but never used; start kserver on an empty directory instead", metadata.MetadataVersionFeature)
	case level < minMetadataVersion:
		p.addFinding(Refusal, "metadata", "has %s %d, which is older than 3.7-IV2 (%d): raise it with kafka-features.sh upgrade first", metadata.MetadataVersionFeature, level, minMetadataVersion)
	case level > metadata.MetadataVersion:
		p.addFinding(Refusal, "metadata", "%v", metadata.CheckMetadataVersion(level))
	}
	var others []string
	for _, name := range slices.Sorted(maps.Keys(image.Features())) {
		if name != metadata.MetadataVersionFeature && !metadata.Supports(name, image.Features()[name]) {
			others = append(others, fmt.Sprintf("%s=%d", name, image.Features()[name]))
		}
	}
	if len(others) > 0 {
		p.addFinding(Note, "metadata", "features %s stay in Kafka's metadata and apply again if you return the directory to Kafka", strings.Join(others, ", "))
	}
	for _, b := range image.Brokers() {
		if b.ID != p.NodeID {
			p.addFinding(Refusal, "metadata", "broker %d is also registered: only a single-node cluster can be adopted", b.ID)
		}
	}
	if log.voters > 1 {
		p.addFinding(Refusal, "metadata", "the quorum has %d voters: only a single-node cluster can be adopted", log.voters)
	}
	if n := image.ACLs().Len(); n > 0 {
		p.addFinding(Warning, "metadata", "has %d ACLs, which are enforced only if authorizer.class.name and super.users are set as in Kafka: start kserver with Kafka's server.properties", n)
	}
	for t := range image.Topics() {
		p.checkPlacement(t)
	}
}

// checkPlacement requires all replicas of a topic to be on this node, in the given directories.
func (p *Plan) checkPlacement(t *metadata.Topic) {
	for i, part := range t.Partitions {
		subject := fmt.Sprintf("%s-%d", t.Name, i)
		if len(part.Replicas) != 1 || part.Replicas[0] != p.NodeID {
			p.addFinding(Refusal, subject, "has replicas on brokers %v: only a single-node cluster can be adopted", part.Replicas)
			continue
		}
		if len(part.Directories) == 1 && !part.Directories[0].Reserved() &&
			!slices.ContainsFunc(p.Dirs, func(d Dir) bool { return d.DirectoryID == part.Directories[0].String() }) {
			p.addFinding(Refusal, subject, "is in the log directory with id %s, which is not among the given directories", part.Directories[0])
		}
	}
}

// checkSettings reports settings that have no effect in kserver. They are still kept, and returned
// to Kafka.
func (p *Plan) checkSettings(image *metadata.MetadataImage, found map[engine.TopicPartition]foundPartition) error {
	defaults, err := configs.ParseBroker()
	if err != nil {
		return err
	}
	live := configs.NewLive(defaults)
	ofBroker := func(name string) map[string]string {
		return image.Configs(metadata.ConfigResource{Type: metadata.ResourceBroker, Name: name})
	}
	for _, err := range live.Update(ofBroker(""), ofBroker(fmt.Sprint(p.NodeID))) {
		p.addFinding(Warning, "broker", "a setting has no effect: %v", err)
	}
	for t := range image.Topics() {
		if configs.Tiered(t.Configs) {
			p.addFinding(Refusal, t.Name, "has segments in tiered storage (remote.storage.enable): move them to local storage first")
		}
		topic, ignored := configs.ResolveStored(live.Current(), t.Name, t.Configs)
		for _, err := range ignored {
			p.addFinding(Warning, t.Name, "a setting has no effect: %v", err)
		}
		if topic.Log.Delete && !topic.Log.Compact && compacted(found, t) {
			p.addFinding(Warning, t.Name, "was compacted, but its cleanup.policy is not compact: if server.properties sets log.cleanup.policy, start kserver with that file, or old records will be deleted")
		}
	}
	p.addFinding(Note, "server.properties", "broker settings are not stored in the directory: start kserver with Kafka's file. Otherwise the defaults of log.cleanup.policy and log.retention.* delete records after 7 days")
	return nil
}

// compacted reports whether any partition of the topic was ever compacted.
func compacted(found map[engine.TopicPartition]foundPartition, t *metadata.Topic) bool {
	for i := range t.Partitions {
		if part, ok := found[engine.TopicPartition{Topic: t.Name, Partition: int32(i)}]; ok && part.CompactedTo > 0 {
			return true
		}
	}
	return false
}

// checkFormats refuses segments whose first batch has a record format older than Kafka 0.11.
func (p *Plan) checkFormats(found map[engine.TopicPartition]foundPartition) error {
	for _, tp := range sortedPartitions(found) {
		part := found[tp]
		for _, s := range part.Segments {
			magic, ok, err := firstMagic(p.o.FS, filepath.Join(p.o.Dirs[part.dir], tp.String(), offsetName(s.BaseOffset)+segmentSuffix))
			if err != nil {
				return err
			}
			if ok && magic < 2 {
				p.addFinding(Refusal, tp.String(), "segment %s has records of format v%d, from before Kafka 0.11, which is not supported", offsetName(s.BaseOffset), magic)
				break
			}
		}
	}
	return nil
}

// firstMagic reads the magic byte of a segment's first batch. ok is false for an empty segment.
func firstMagic(fsys vfs.FS, path string) (magic byte, ok bool, err error) {
	const magicAt = 16
	f, err := fsys.Open(path)
	if err != nil {
		return 0, false, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil || size <= magicAt {
		return 0, false, err
	}
	var b [1]byte
	err = readFull(f, b[:], magicAt)
	return b[0], true, err
}

// adoptedRecords returns the initial records of kserver's metadata log: the contents of the image,
// with this node as the leader of every partition in a new epoch.
func (p *Plan) adoptedRecords(image *metadata.MetadataImage, found map[engine.TopicPartition]foundPartition) []metadata.Record {
	names := make(map[metadata.UUID]string)
	level := max(image.MetadataVersion(), metadata.MinMetadataVersion)
	records := []metadata.Record{&metadata.FeatureLevelRecord{Name: metadata.MetadataVersionFeature, Level: level}}
	for _, r := range metadata.Difference(metadata.NewDraft(p.ClusterID).Image(), image) {
		switch r := r.(type) {
		case *metadata.FeatureLevelRecord:
			if r.Name == metadata.MetadataVersionFeature || !metadata.Supports(r.Name, r.Level) {
				continue
			}
		case *metadata.TopicRecord:
			names[r.ID] = r.Name
		case *metadata.PartitionRecord:
			dir := found[engine.TopicPartition{Topic: names[r.TopicID], Partition: r.Index}].dir
			r.Partition = metadata.Partition{
				Leader: p.NodeID, LeaderEpoch: r.LeaderEpoch + 1, PartitionEpoch: r.PartitionEpoch + 1,
				Replicas: r.Replicas, ISR: r.Replicas, Directories: []metadata.UUID{p.directoryID(dir)},
			}
		case *metadata.ProducerIDsRecord:
			r.BrokerID = p.NodeID
		}
		records = append(records, r)
	}
	return records
}

// directoryID returns the id of a directory. The id was validated earlier, so a parse error panics.
func (p *Plan) directoryID(dir int) metadata.UUID {
	id, err := metadata.ParseUUID(p.Dirs[dir].DirectoryID)
	if err != nil {
		panic(fmt.Sprintf("adopt: directory id %q: %v", p.Dirs[dir].DirectoryID, err))
	}
	return id
}

// Adopt builds the plan and executes it unless it is refused. After an error or a crash, run it again.
func Adopt(o Options) (*Plan, error) { return planAndExecute(o, PlanAdoption, (*Plan).adopt) }

func (p *Plan) adopt() error {
	fsys, dir := p.o.FS, p.metaDir
	if owner, _, err := ownerOf(fsys, p.o.Dirs); err != nil {
		return err
	} else if owner == interrupted {
		if err := restoreKafkaDir(fsys, dir); err != nil {
			return err
		}
	}
	scratch := filepath.Join(dir, metadataDir, scratchDir)
	if err := p.writeMetadataLog(scratch); err != nil {
		return fmt.Errorf("adopt: write the metadata log: %w", err)
	}
	if err := fsys.Rename(filepath.Join(dir, metadataDir), filepath.Join(dir, keptDir)); err != nil {
		return err
	}
	if err := fsys.SyncDir(dir); err != nil {
		return err
	}
	scratch = filepath.Join(dir, keptDir, scratchDir)
	if err := fsys.Rename(filepath.Join(scratch, metadataDir), filepath.Join(dir, metadataDir)); err != nil {
		return err
	}
	return errors.Join(fsys.SyncDir(dir), fsys.RemoveAll(scratch), fsys.SyncDir(filepath.Join(dir, keptDir)))
}

// writeMetadataLog writes kserver's metadata log and the guard file into a scratch log directory.
func (p *Plan) writeMetadataLog(scratch string) (err error) {
	fsys := p.o.FS
	if err := fsys.RemoveAll(scratch); err != nil {
		return err
	}
	batches, err := metadata.EncodeBatches(p.records, 0, metadata.QuorumEpoch, p.o.Now().UnixMilli())
	if err != nil {
		return err
	}
	if err := writeLog(fsys, scratch, p.NodeID, p.ClusterID, batches); err != nil {
		return err
	}
	log := filepath.Join(scratch, metadataDir)
	if err := vfs.ReplaceFileDurably(fsys, log, filepath.Join(log, quorumStateFile), []byte(guard)); err != nil {
		return err
	}
	return errors.Join(fsys.SyncDir(scratch), fsys.SyncDir(filepath.Dir(scratch)))
}
