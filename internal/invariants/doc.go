// Package invariants tells code whether it is part of the checked build, which the build tag
// "invariants" selects. That build makes costly assertions, poisons released buffers, and lets tests
// enable the bugs of package planted.
//
// Other packages test [Enabled] and have no build tag of their own. So every build type-checks, vets
// and lints the checked code, and the compiler removes it from the shipped program.
package invariants
