// Package version identifies the build of kserver and kbench.
package version

import "runtime/debug"

// Number is the release that this code is, or will be. It is a variable only so that release/build.sh can set it.
var Number = "0.10.0"

// Commit returns the abbreviated commit of the build, or "" if the build had no git checkout. modified is true if the
// checkout had uncommitted changes.
func Commit() (hash string, modified bool) {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "", false
	}
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			hash = s.Value[:min(12, len(s.Value))]
		case "vcs.modified":
			modified = s.Value == "true"
		}
	}
	return hash, modified
}
