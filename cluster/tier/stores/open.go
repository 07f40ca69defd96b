// Package stores opens the object store that the settings name. The libraries for S3 are large, so only the packages that compose a
// node or a command import it.
package stores

import (
	"fmt"

	"kserver/cluster/configs"
	"kserver/engine/objstore"
	"kserver/engine/objstore/filestore"
	"kserver/engine/objstore/s3"
)

// Open returns the store that the settings name. It does not contact the store.
func Open(settings configs.Remote) (objstore.Store, error) {
	location, err := objstore.ParseLocation(settings.URL)
	if err != nil {
		return nil, fmt.Errorf("%s %w", configs.RemoteURL, err)
	}
	if location.Dir != "" {
		return filestore.New(location.Dir), nil
	}
	store, err := s3.New(s3.Config{Location: location, AccessKeyID: settings.AccessKeyID, SecretAccessKey: settings.SecretAccessKey})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", configs.RemoteURL, err)
	}
	return store, nil
}
