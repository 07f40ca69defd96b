package metadata

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"

	"kserver/protocol"
	"kserver/protocol/operations"
	"kserver/security/acl"
)

// Link is a cluster link; see package link. It is stored as a note, and has no credentials.
type Link struct {
	Name string `json:"name"`
	ID   UUID   `json:"id"`
	// Revision counts its changes.
	Revision      int64                   `json:"revision"`
	SourceCluster string                  `json:"source_cluster"`
	State         operations.LinkState    `json:"state"`
	Settings      operations.LinkSettings `json:"settings"`
	// Forwarded has all patterns that Settings.Forward has ever had.
	Forwarded []string `json:"forwarded,omitempty"`
}

// Mirror is the note of a topic that a link copies or has copied. It stays when the link is deleted.
type Mirror struct {
	Link          UUID   `json:"link"`
	SourceCluster string `json:"source_cluster"`
	// SourceID is zero if the source has no topic ids.
	SourceID UUID                   `json:"source_id"`
	State    operations.MirrorState `json:"state"`
	Failover bool                   `json:"failover,omitempty"`
	// StartMs is operations.LinkSettings.StartMs, if that applies to the topic.
	StartMs int64 `json:"start_ms,omitempty"`
	// FirstEpoch is the first leader epoch of its partitions. A client that names a lower one has it from the source.
	// It is 0 for a topic that has become a mirror in place.
	FirstEpoch int32 `json:"first_epoch"`
	// SinceMs and StoppedMs are the times at which copying began and ended, in Unix milliseconds.
	SinceMs   int64 `json:"since_ms"`
	StoppedMs int64 `json:"stopped_ms,omitempty"`
}

// ReadOnly reports whether only its link may write to the topic. It is false for the zero Mirror.
func (m Mirror) ReadOnly() bool { return m.State != "" && m.State != operations.MirrorPromoted }

// Cut describes where the copying of a partition ended.
type Cut struct {
	Offset int64 `json:"offset"`
	// SourceEnd is the source's last known high watermark, ContactMs before the cut. OpenTxns counts the transactions to abort.
	SourceEnd int64 `json:"source_end"`
	ContactMs int64 `json:"contact_ms"`
	OpenTxns  int64 `json:"open_transactions"`
	// Start is the log start offset at a failover, or else 0.
	Start int64 `json:"start,omitempty"`
	// Exposed is operations.MirrorPartition.Exposed.
	Exposed int64 `json:"exposed,omitempty"`
}

const linksResource, mirrorName = "links", "mirror"

func noteMirror(topic UUID) note { return note{topic.String(), mirrorName} }

// noteCuts lists the fields of each partition's Cut, but for Start and Exposed.
func noteCuts(topic UUID) note { return note{topic.String(), "mirror.cuts"} }

// noteStarts lists each Cut.Start, unless all are 0.
func noteStarts(topic UUID) note { return note{topic.String(), "mirror.starts"} }

// noteExposed lists each Cut.Exposed, unless all are 0.
func noteExposed(topic UUID) note { return note{topic.String(), "mirror.exposed"} }

func noteSettings(topic UUID) note { return note{topic.String(), "mirror.settings"} }

func noteCurrent(topic UUID) note { return note{topic.String(), "mirror.current"} }

func noteCurrentEnds(topic UUID) note { return note{topic.String(), "mirror.current.ends"} }

func noteFailure(id PartitionID) note {
	return note{id.TopicID.String(), "mirror.failure." + strconv.Itoa(int(id.Index))}
}

// HasLinks reports whether the cluster has a link.
func (m *MetadataImage) HasLinks() bool { return len(m.Notes(linksResource).Values) > 0 }

// Links returns the links, by name.
func (m *MetadataImage) Links() (links []Link) {
	for _, name := range m.Notes(linksResource).Names() {
		l, _ := m.Link(name)
		links = append(links, l)
	}
	return links
}

// Link returns the link of that name.
func (m *MetadataImage) Link(name string) (l Link, ok bool) {
	ok = note{linksResource, name}.jsonIn(m, &l)
	return l, ok
}

// Record returns the record that stores l.
func (l *Link) Record() Record { return note{linksResource, l.Name}.setJSON(l) }

// Removal returns the records that delete l.
func (l *Link) Removal(m *MetadataImage) []Record {
	return append(m.PromotedBy(l).Clear(), note{linksResource, l.Name}.remove())
}

// PromotedBy has a note for the name of each topic that l has stopped copying. It never copies such a topic again.
func (m *MetadataImage) PromotedBy(l *Link) Notes { return m.Notes("link." + l.ID.String()) }

// noteCommits stays when the link is deleted.
func noteCommits(link UUID) note { return note{"link.commits", link.String()} }

// CommitsRecord returns the record for CommitsRevision.
func (l *Link) CommitsRecord() Record { return noteCommits(l.ID).setInt(l.Revision) }

// CommitsRevision returns the revision of a link under which its completed promotion has stored the source's commits, or 0.
func (m *MetadataImage) CommitsRevision(link UUID) int64 { return noteCommits(link).intIn(m) }

var noteSchemaGap = note{"cluster", "link.schema.gap"}

// SchemaGapRecord returns the record that keeps the ids of new schemas away from those of l's source. Its number is new each time,
// because an import may have passed the last reservation.
func (m *MetadataImage) SchemaGapRecord(l *Link) Record {
	return noteSchemaGap.setInt(1 + (int64(binary.BigEndian.Uint32(l.ID[:]))+m.Version)%(1<<30))
}

// SchemaGap returns the number from the last SchemaGapRecord, or 0; see catalog.Catalog.Linked.
func (m *MetadataImage) SchemaGap() int32 { return int32(noteSchemaGap.intIn(m)) }

// MirrorsSchemas reports whether only a link may write the topic of the schema registry.
func (m *MetadataImage) MirrorsSchemas() bool {
	t, exists := m.Topic(protocol.SchemasTopic)
	return exists && m.Mirror(t).ReadOnly()
}

// ACLID returns the id that l gives to its copy of an ACL. Later links to the same source recognize it too.
func (l *Link) ACLID(b *acl.Binding) UUID {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %d %q %d %q %q %d %d",
		l.SourceCluster, b.Resource, b.Name, b.Pattern, b.Principal, b.Host, b.Operation, b.Permission))
	return UUID(sum[:len(UUID{})])
}

// Mirror returns the zero value for a topic that was never a mirror.
func (m *MetadataImage) Mirror(t *Topic) (mirror Mirror) {
	noteMirror(t.ID).jsonIn(m, &mirror)
	return mirror
}

// Mirrors iterates over the topics of a link, by name.
func (m *MetadataImage) Mirrors(l *Link) iter.Seq2[*Topic, Mirror] {
	return func(yield func(*Topic, Mirror) bool) {
		for t := range m.Topics() {
			if mirror := m.Mirror(t); mirror.Link == l.ID && !yield(t, mirror) {
				return
			}
		}
	}
}

// Record returns the record that stores m. A Delta counts it as a change of the topic.
func (m Mirror) Record(topic UUID) Record { return noteMirror(topic).setJSON(m) }

// MirrorRemoval returns the records that remove what an earlier link has noted about a topic.
func (m *MetadataImage) MirrorRemoval(t *Topic) (records []Record) {
	notes := m.TopicNotes(t)
	for _, name := range notes.Names() {
		if strings.HasPrefix(name, mirrorName+".") {
			records = append(records, notes.Remove(name))
		}
	}
	return records
}

// MirrorSettings says why a mirror has some of its settings. It is empty for a mirror that an earlier release has described last.
type MirrorSettings struct {
	// Inherited lists the keys whose values the source's topic has from its brokers.
	Inherited []string `json:"inherited,omitempty"`
	// UnsetRetention means that nobody has set the retention at the source, where it may therefore count from the append.
	UnsetRetention bool `json:"unset_retention,omitempty"`
	// Raised holds the settings of durability that the link has given it. Any other value is the operator's.
	Raised map[string]string `json:"raised,omitempty"`
}

// Equal reports whether both say the same.
func (s MirrorSettings) Equal(other MirrorSettings) bool {
	return slices.Equal(s.Inherited, other.Inherited) && s.UnsetRetention == other.UnsetRetention && maps.Equal(s.Raised, other.Raised)
}

// Record returns the record that stores s.
func (s MirrorSettings) Record(topic UUID) Record { return noteSettings(topic).setJSON(s) }

// MirrorSettings returns a copy that the caller may change.
func (m *MetadataImage) MirrorSettings(topic UUID) (s MirrorSettings) {
	noteSettings(topic).jsonIn(m, &s)
	return s
}

// CutRecords returns the records that store the cuts of a topic's partitions.
func CutRecords(topic UUID, cuts []Cut) []Record {
	var numbers, starts, exposed []int64
	for _, c := range cuts {
		numbers = append(numbers, c.Offset, c.SourceEnd, c.ContactMs, c.OpenTxns)
		starts, exposed = append(starts, c.Start), append(exposed, c.Exposed)
	}
	if !slices.ContainsFunc(cuts, func(c Cut) bool { return c.Start > 0 }) {
		starts = nil
	}
	if !slices.ContainsFunc(cuts, func(c Cut) bool { return c.Exposed != 0 }) {
		exposed = nil
	}
	return slices.Concat(noteCuts(topic).setList(numbers), noteStarts(topic).setList(starts), noteExposed(topic).setList(exposed))
}

// Cuts returns nil before operations.MirrorSealing. It lacks the partitions that were added after the promotion.
func (m *MetadataImage) Cuts(t *Topic) (cuts []Cut) {
	if state := m.Mirror(t).State; state == operations.MirrorSealing || state == operations.MirrorPromoted {
		for f := range slices.Chunk(noteCuts(t.ID).listIn(m), 4) {
			cuts = append(cuts, Cut{Offset: f[0], SourceEnd: f[1], ContactMs: f[2], OpenTxns: f[3]})
		}
		starts := noteStarts(t.ID).listIn(m)
		for i := range min(len(starts), len(cuts)) {
			cuts[i].Start = starts[i]
		}
		exposed := noteExposed(t.ID).listIn(m)
		for i := range min(len(exposed), len(cuts)) {
			cuts[i].Exposed = exposed[i]
		}
	}
	return cuts
}

// MirrorCurrentRecord returns the record for MirrorCurrent.
func MirrorCurrentRecord(topic UUID, ms int64) Record { return noteCurrent(topic).setInt(ms) }

// MirrorCurrent returns a time, in Unix milliseconds, at which each partition of a mirror had all records of its source, or none.
func (m *MetadataImage) MirrorCurrent(topic UUID) int64 { return noteCurrent(topic).intIn(m) }

// MirrorEndsRecords returns the records for MirrorEnds. The list never gets shorter.
func MirrorEndsRecords(topic UUID, ends []int64) []Record {
	return noteCurrentEnds(topic).setList(ends)
}

// MirrorEnds returns the end offset that each partition's log must have for MirrorCurrent to hold. A log is shorter after an
// unclean election, or on an old copy of a disk. The list lacks new partitions.
func (m *MetadataImage) MirrorEnds(topic UUID) []int64 { return noteCurrentEnds(topic).listIn(m) }

// MirrorFailureRecord returns the record for MirrorFailure.
func MirrorFailureRecord(id PartitionID, reason string) Record { return noteFailure(id).set(reason) }

// MirrorFailure says why a partition must never copy again, or is "".
func (m *MetadataImage) MirrorFailure(id PartitionID) string { return noteFailure(id).in(m) }

// LinkChange is what a broker asks the controller to change about a link. It is not a metadata record. It applies only while
// the link has the id and revision of Link, or is a new link with the revision 0. Repeating it does no harm.
type LinkChange struct {
	Link Link `json:"link"`
	// Write stores Link as the next revision.
	Write        bool `json:"write,omitempty"`
	Delete       bool `json:"delete,omitempty"`
	ValidateOnly bool `json:"validate_only,omitempty"`
	// Commits goes with Write, and completes the promotion that has stored the source's commits under the revision of Link.
	Commits bool `json:"commits,omitempty"`
	// Each of Topics succeeds or fails by itself. All other parts fail together.
	Topics []MirrorTopic `json:"topics,omitzero"`
	Steps  []MirrorStep  `json:"steps,omitzero"`
	ACLs   []ACLChange   `json:"acls,omitzero"`
}

// MirrorTopic creates a mirror, or updates its partitions and settings.
type MirrorTopic struct {
	Name       string            `json:"name"`
	SourceID   UUID              `json:"source_id"`
	Partitions int32             `json:"partitions"`
	Configs    map[string]string `json:"configs"`
	Settings   MirrorSettings    `json:"settings,omitzero"`
	// Replicas and LeaderEpoch are the highest at the source.
	Replicas    int   `json:"replicas"`
	LeaderEpoch int32 `json:"leader_epoch"`
	// Adopt is the id of the local topic that becomes a mirror in place, or zero. CurrentMs is then its MirrorCurrent.
	Adopt     UUID  `json:"adopt,omitzero"`
	CurrentMs int64 `json:"current_ms,omitempty"`
}

// MirrorStep stores what the leaders of a mirror have reported.
type MirrorStep struct {
	Topic UUID `json:"topic"`
	// To is the next state, or "". Partitions is their number when the step was decided.
	To         operations.MirrorState  `json:"to,omitempty"`
	Partitions int                     `json:"partitions"`
	Failover   bool                    `json:"failover,omitempty"`
	Cuts       []Cut                   `json:"cuts,omitzero"`
	CurrentMs  int64                   `json:"current_ms,omitempty"`
	Ends       []int64                 `json:"ends,omitzero"` // with CurrentMs
	Failures   map[int32]string        `json:"failures,omitzero"`
	Histories  map[int32]MirrorHistory `json:"histories,omitempty"`
	// Unset lists the settings that the topic loses with operations.MirrorPromoted.
	Unset []string `json:"unset,omitzero"`
}

// ACLChange adds or removes a link's copy of an ACL.
type ACLChange struct {
	acl.Binding
	Remove bool `json:"remove,omitempty"`
}

// LinkChanged is the response to a LinkChange.
type LinkChanged struct {
	// Offset is a metadata offset that includes the change.
	Offset  int64               `json:"offset"`
	Refused []operations.Reason `json:"refused,omitzero"`
	// Forwards and Commits repeat that the change has operations.LinkSettings.Forward, and LinkChange.Commits. Only a broker of 0.9.0
	// reads them: without them it refuses to forward, and to carry commits.
	Forwards bool `json:"forwards,omitempty"`
	Commits  bool `json:"commits,omitempty"`
}
