package doctor

import (
	"slices"

	"kserver/cluster/adopt"
	"kserver/cluster/configs"
	"kserver/cluster/policy"
	"kserver/engine/vfs"
)

// topicPolicy lists what is outside the topic policy. It reads this node's copy of the metadata, so it needs no login.
func topicPolicy(b *configs.Broker) (findings []Finding) {
	const check = "topic policy"
	dirs := b.Storage.AllDirs()
	at := slices.IndexFunc(dirs, holdsMetadata)
	if at < 0 {
		return nil
	}
	image, err := adopt.StoredImage(vfs.OS, dirs[at])
	switch {
	case err != nil:
		return []Finding{{Warning, check, "not checked: " + err.Error(), "repeat the command while the node runs"}}
	case !policy.InUse(image):
		return nil
	}
	for _, text := range policy.Outside(image) {
		findings = append(findings, Finding{Level: Warning, Check: check, Result: text})
	}
	if len(findings) == 0 {
		return []Finding{ok(check, "all topics meet it")}
	}
	findings[len(findings)-1].Advice = "existing topics keep working; change them with kserver topic alter, or correct the policy"
	return findings
}
