package backup

import (
	"encoding/json"
	"errors"
	"slices"
)

// plainArchive is an Archive without its methods.
type plainArchive Archive

// storedArchive is the JSON form of an Archive. Older has the versions before those of Earlier.
type storedArchive struct {
	plainArchive
	Older []sharedVersion `json:"older,omitempty"`
}

// sharedVersion is a version without its first Shared parts, which are those of the next version.
type sharedVersion struct {
	Version
	Shared int `json:"shared"`
}

// MarshalJSON implements json.Marshaler.
func (a *Archive) MarshalJSON() ([]byte, error) {
	stored := storedArchive{plainArchive: plainArchive(*a)}
	for ; len(stored.Earlier) > 1; stored.Earlier = stored.Earlier[1:] {
		v, next := sharedVersion{Version: stored.Earlier[0]}, stored.Earlier[1].Parts
		for v.Shared < min(len(v.Parts), len(next)) && v.Parts[v.Shared] == next[v.Shared] {
			v.Shared++
		}
		v.Parts = v.Parts[v.Shared:]
		stored.Older = append(stored.Older, v)
	}
	return json.Marshal(stored)
}

// UnmarshalJSON implements json.Unmarshaler.
func (a *Archive) UnmarshalJSON(b []byte) error {
	stored := storedArchive{plainArchive: plainArchive(*a)}
	if err := json.Unmarshal(b, &stored); err != nil {
		return err
	}
	for _, v := range slices.Backward(stored.Older) {
		if len(stored.Earlier) == 0 || v.Shared < 0 || v.Shared > len(stored.Earlier[0].Parts) {
			return errors.New("a version shares parts that the next one lacks")
		}
		v.Parts = slices.Concat(stored.Earlier[0].Parts[:v.Shared], v.Parts)
		stored.Earlier = slices.Insert(stored.Earlier, 0, v.Version)
	}
	*a = Archive(stored.plainArchive)
	return nil
}
