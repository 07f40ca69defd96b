//go:build !plantedbugs

package engine

// planted reports whether a bug is enabled. It is always false without the build tag plantedbugs.
func planted(plantedBug) bool { return false }
