package objstore

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"path"
	"slices"
	"strings"
)

// Location is a parsed store URL: file:///DIRECTORY, or s3://BUCKET/PREFIX with options in the query.
type Location struct {
	// Dir is the directory of a file URL. The other fields belong to an s3 URL.
	Dir string

	Bucket string
	Prefix string // empty, or ending in a slash
	// Endpoint is the host, with its port, from endpoint=http[s]://HOST[:PORT]. Empty means Amazon S3.
	Endpoint  string
	PlainHTTP bool
	Region    string // region=; empty means AWS_REGION, or else the one that the store reports
	// PathStyle puts the bucket into the path of requests, not into the host name (style=path or style=host).
	// It is the default with an endpoint.
	PathStyle bool
	// RoleCredentials allows asking the cloud for the credentials of a pod's or machine's role (credentials=role or
	// credentials=static). With an endpoint it is not the default, because that store is rarely the cloud's own.
	RoleCredentials bool
	// Encryption is the server-side encryption that uploads ask for (encryption=AES256 or encryption=aws:kms), and
	// KMSKey its key (kms-key=). Empty means the default of the bucket.
	Encryption, KMSKey string
	// Google selects the conditions and the signature of Google Cloud Storage (dialect=google or dialect=s3). It is
	// the default with Google's endpoint.
	Google bool
}

const googleEndpoint = "storage.googleapis.com"

// ParseLocation parses a store URL. Its errors never repeat a value from the URL, which may be a misplaced secret.
func ParseLocation(text string) (Location, error) {
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Opaque != "" || u.Fragment != "" || u.Scheme != "s3" && u.Scheme != "file":
		return Location{}, errors.New("must be s3://BUCKET/PREFIX or file:///DIRECTORY")
	case u.User != nil:
		return Location{}, errors.New("must not contain credentials")
	case u.Scheme == "s3":
		return parseS3(u)
	case u.Host != "" || u.RawQuery != "" || path.Clean("/"+u.Path) == "/":
		return Location{}, errors.New("must be file:///DIRECTORY, with three slashes and without options")
	}
	return Location{Dir: path.Clean(u.Path)}, nil
}

func parseS3(u *url.URL) (Location, error) {
	l := Location{Bucket: u.Host}
	if l.Bucket == "" || strings.Contains(l.Bucket, ":") {
		return Location{}, errors.New("must begin with s3://BUCKET; a server is given as ?endpoint=https://HOST:PORT")
	}
	if prefix := strings.Trim(u.Path, "/"); prefix != "" {
		if CheckKey(prefix) != nil {
			return Location{}, errors.New("has a prefix with an empty, . or .. element")
		}
		l.Prefix = prefix + "/"
	}
	options, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return Location{}, errors.New("has malformed options; write ?NAME=VALUE&NAME=VALUE")
	}
	l.PathStyle, l.RoleCredentials = options.Has("endpoint"), !options.Has("endpoint")
	for _, name := range slices.Sorted(maps.Keys(options)) {
		if len(options[name]) > 1 {
			return Location{}, fmt.Errorf("has the option %q twice", name)
		}
		if err := l.setOption(name, options.Get(name)); err != nil {
			return Location{}, err
		}
	}
	if !options.Has("dialect") {
		l.Google = strings.TrimSuffix(l.Endpoint, ":443") == googleEndpoint
	}
	switch {
	case options.Has("kms-key") && (l.KMSKey == "" || l.Encryption != "aws:kms"):
		return Location{}, errors.New("has a kms-key that is empty, or without encryption=aws:kms")
	case l.Google && (l.Endpoint == "" || l.Encryption != ""):
		return Location{}, errors.New("needs an endpoint and no encryption option for Google's store; set a default key on the bucket")
	}
	return l, nil
}

func (l *Location) setOption(name, value string) error {
	switch name {
	case "endpoint":
		u, err := url.Parse(value)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" ||
			strings.TrimSuffix(value, "/") != u.Scheme+"://"+u.Host {
			return errors.New("has an endpoint that is not http://HOST[:PORT] or https://HOST[:PORT]")
		}
		l.Endpoint, l.PlainHTTP = u.Host, u.Scheme == "http"
	case "region":
		l.Region = value
	case "style":
		if l.PathStyle = value == "path"; !l.PathStyle && value != "host" {
			return errors.New("has a style that is not path or host")
		}
	case "credentials":
		if l.RoleCredentials = value == "role"; !l.RoleCredentials && value != "static" {
			return errors.New("has a credentials option that is not static or role")
		}
	case "encryption":
		if l.Encryption = value; value != "AES256" && value != "aws:kms" {
			return errors.New("has an encryption that is not AES256 or aws:kms")
		}
	case "kms-key":
		l.KMSKey = value
	case "dialect":
		if l.Google = value == "google"; !l.Google && value != "s3" {
			return errors.New("has a dialect that is not s3 or google")
		}
	default:
		return fmt.Errorf("has the unknown option %q; the options are endpoint, region, style, credentials, encryption, kms-key and dialect",
			name)
	}
	return nil
}
