package cluster

import (
	"bytes"
	"crypto/ecdh"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"log/slog"
	"path/filepath"

	"kserver/engine/vfs"
)

// sealingKeyFile holds the X25519 key that opens this broker's dynamic secrets, and its CRC-32; see configs.Seal.
const sealingKeyFile = "kserver-sealing-key"

const sealingKeyBytes = 32

func encodeSealingKey(key *ecdh.PrivateKey) []byte {
	return binary.BigEndian.AppendUint32(key.Bytes(), crc32.ChecksumIEEE(key.Bytes()))
}

// decodeSealingKey returns nil for a damaged file.
func decodeSealingKey(stored []byte) *ecdh.PrivateKey {
	key, err := ecdh.X25519().NewPrivateKey(stored[:min(len(stored), sealingKeyBytes)])
	if err != nil || !bytes.Equal(encodeSealingKey(key), stored) {
		return nil
	}
	return key
}

// sealingKey returns the key of this broker's working log directories.
func (b *Broker) sealingKey() (*ecdh.PrivateKey, error) {
	var dirs []string
	for _, dir := range b.logs.Dirs() {
		if dir.Err == nil {
			dirs = append(dirs, dir.Path)
		}
	}
	return loadSealingKey(b.cfg.fs(), dirs, b.cfg.Logger)
}

// loadSealingKey reads the key from any directory, or creates one. It replaces each missing or damaged copy, so the key outlives
// the loss of one disk. A new key lasts only for this run if it cannot be written, or if an unreadable copy may have the real one.
func loadSealingKey(fsys vfs.FS, dirs []string, logger *slog.Logger) (*ecdh.PrivateKey, error) {
	var key *ecdh.PrivateKey
	var without []string
	unreadable := false
	for _, dir := range dirs {
		stored, err := vfs.ReadFile(fsys, filepath.Join(dir, sealingKeyFile), sealingKeyBytes+crc32.Size)
		switch found := decodeSealingKey(stored); {
		case vfs.IsNotExist(err):
			without = append(without, dir)
		case err != nil && !errors.Is(err, vfs.ErrTooLarge):
			logger.Warn("cannot read the key for this broker's dynamic secrets", "dir", dir, "err", err)
			unreadable = true
		case found == nil:
			logger.Warn("a copy of the key for this broker's dynamic secrets is damaged", "dir", dir)
			without = append(without, dir)
		case key == nil:
			key = found
		}
	}
	if key == nil {
		var err error
		key, err = ecdh.X25519().GenerateKey(rand.Reader)
		if err != nil || unreadable {
			return key, err
		}
	}
	for _, dir := range without {
		if err := vfs.ReplaceFileDurably(fsys, dir, filepath.Join(dir, sealingKeyFile), encodeSealingKey(key)); err != nil {
			logger.Warn("cannot store the key for this broker's dynamic secrets", "dir", dir, "err", err)
		}
	}
	return key, nil
}
