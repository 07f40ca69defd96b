package metadata

import "strconv"

// noteUnclean holds the leader epoch of a partition's last unclean election.
func noteUnclean(id PartitionID) note {
	return note{id.TopicID.String(), "unclean." + strconv.Itoa(int(id.Index))}
}

// UncleanElectionRecord returns the record that notes an unclean election. It needs HasOwnFeatures.
func UncleanElectionRecord(id PartitionID, leaderEpoch int32) Record {
	return noteUnclean(id).setInt(int64(leaderEpoch))
}

// CleanSince reports whether every leader of a partition after leaderEpoch had all committed records. It is false if
// the controllers keep no notes, and across a recovery of the quorum.
func (m *MetadataImage) CleanSince(id PartitionID, leaderEpoch int32) bool {
	t, ok := m.TopicByID(id.TopicID)
	if !ok || !m.HasOwnFeatures() || t.Partitions[id.Index].LeaderEpoch/RecoveryEpochGap > leaderEpoch/RecoveryEpochGap {
		return false
	}
	return !m.UncleanSince(id, leaderEpoch)
}

// UncleanSince reports whether an unclean election of a partition after leaderEpoch has been noted.
func (m *MetadataImage) UncleanSince(id PartitionID, leaderEpoch int32) bool {
	n := noteUnclean(id)
	text, noted := m.configs[notesNamed(n.resource)][n.name]
	last, err := strconv.Atoi(text)
	return noted && (err != nil || last > int(leaderEpoch))
}
