package main

import (
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// nearestRelease returns the Kafka release whose APIs are closest to these. Brokers do not report
// their software version.
//
// kversion.VersionGuess requires an exact match, so it takes a broker that lacks one API for older
// than that API. Here, the versions of the common APIs decide, and the APIs that only one side has
// break ties.
func nearestRelease(resp *kmsg.ApiVersionsResponse) string {
	served := kversion.FromApiVersionsResponse(resp)
	var nearest string
	var least int
	for _, name := range kversion.VersionStrings() { // the newest first
		if d := distanceOf(served, kversion.FromString(name)); nearest == "" || d < least {
			nearest, least = name, d
		}
	}
	return nearest
}

// distanceOf says how far the APIs of a broker are from those of a release.
func distanceOf(served, release *kversion.Versions) (d int) {
	const otherVersion = 1 << 16 // more than all APIs that only one side has
	served.EachMaxKeyVersion(func(key, version int16) {
		switch newest, ok := release.LookupMaxKeyVersion(key); {
		case !ok:
			d++
		case newest != version:
			d += otherVersion
		}
	})
	release.EachMaxKeyVersion(func(key, _ int16) {
		if !served.HasKey(key) {
			d++
		}
	})
	return d
}
