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
	Region    string // region=; empty means the one that the store reports
	// PathStyle puts the bucket into the path of requests, not into the host name (style=path or style=host).
	// It is the default with an endpoint.
	PathStyle bool
	// RoleCredentials allows asking the cloud for the credentials of a pod's or machine's role (credentials=role or
	// credentials=static). With an endpoint it is not the default, because that store is rarely the cloud's own.
	RoleCredentials bool
}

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
	default:
		return fmt.Errorf("has the unknown option %q; the options are endpoint, region, style and credentials", name)
	}
	return nil
}
