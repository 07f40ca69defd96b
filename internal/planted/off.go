//go:build !plantedbugs

package planted

// Is reports whether a bug is enabled. It is always false without the build tag plantedbugs.
func Is(Bug) bool { return false }
