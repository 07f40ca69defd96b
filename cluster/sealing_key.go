package cluster

import (
	"crypto/ecdh"
	"crypto/rand"
	"path/filepath"

	"kserver/engine/vfs"
)

// sealingKeyFile holds the 32 bytes of the X25519 key that opens this broker's dynamic secrets; see configs.Seal.
const sealingKeyFile = "kserver-sealing-key"

// sealingKey reads the broker's key from any log directory, or creates one. Every directory gets a copy, so the key
// outlives the loss of one disk. If no copy can be written, the key lasts for this run.
func (b *Broker) sealingKey() (*ecdh.PrivateKey, error) {
	var key *ecdh.PrivateKey
	var without []string
	for _, dir := range b.logs.Dirs() {
		if dir.Err != nil {
			continue
		}
		stored, err := vfs.ReadFile(b.cfg.fs(), filepath.Join(dir.Path, sealingKeyFile), 32)
		if vfs.IsNotExist(err) {
			without = append(without, dir.Path)
		} else if key == nil {
			key, _ = ecdh.X25519().NewPrivateKey(stored) // health names the secrets that a damaged key leaves unreadable
		}
	}
	if key == nil {
		var err error
		if key, err = ecdh.X25519().GenerateKey(rand.Reader); err != nil {
			return nil, err
		}
	}
	for _, dir := range without {
		if err := vfs.ReplaceFileDurably(b.cfg.fs(), dir, filepath.Join(dir, sealingKeyFile), key.Bytes()); err != nil {
			b.cfg.Logger.Warn("cannot store the key for this broker's dynamic secrets", "dir", dir, "err", err)
		}
	}
	return key, nil
}
