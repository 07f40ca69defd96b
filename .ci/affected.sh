# Finds the packages that a change affects, for .ci/run quick, and the steps that it adds to the default run.
#
# The change is the difference between the working tree, with its untracked files, and the merge base with main. On
# main itself, the merge base with its upstream is used. CI_BASE names another revision.
#
# A package is affected if
#   - a file in its directory or its testdata has changed;
#   - it or its tests import, directly or not, a package whose code or embedded files have changed;
#   - its tests name a changed file, or a directory above it, by a path that starts with "../". That is how tests read
#     the documentation and the testdata of other packages.

# step_paths holds, for each of path_steps, a regular expression for the files that add it to the default run.
declare -A step_paths=(
	[race-core]="^engine/|^$core_packages/[^/]*\.go\$"
	[planted]='^(engine|cluster/(control|coordinator|metadata|replica|sim|tier)|internal/(testkit/history|planted))/'
	[disks]='^(engine/(internal/disk/|vfs/os|space|placement|journal_replay)|cluster/control/(controller|balance)/|cmd/kserver/small_disks)'
	[monitoring]='^(monitoring/|cluster/(metrics/|monitoring\.go|prometheus_test\.go))'
	[giouring]='^(netio/|go\.(mod|sum)$)'
	[package]='^(release/(build\.sh|check\.sh|go\.|manual|nfpm|kserver\.service|.*\.properties|image/|package/)|cmd/kserver/internal/installed/)'
	[console]='^web/(console/|[^/]*$)'
	[helm]='^(release/chart|internal/checks/chart|cmd/kserver/internal/(images|probe))/'
	[containers]='^(release/(container\.properties|(test-)?image/)|interop/containers/|cmd/kserver/(internal/(images|probe)/|zookeeper))'
)

# changed_files BASE prints the files that differ from a commit.
changed_files() { git diff --name-only --no-renames "$1" && git ls-files --others --exclude-standard; }

# base_commit prints the commit that the working tree is compared with.
base_commit() {
	local other=main
	[ "$(git branch --show-current)" != main ] || other='main@{upstream}'
	if [ -n "${CI_BASE:-}" ]; then
		git merge-base HEAD "$CI_BASE"
	else
		git merge-base HEAD "$other" 2>/dev/null || git merge-base HEAD origin/main 2>/dev/null || git rev-parse HEAD
	fi
}

# owner FILE prints the nearest directory above FILE that has Go files or a go.mod, and is not testdata.
owner() {
	local dir
	dir=$(dirname "${1/\/testdata\/*//testdata}")
	until [ "$dir" = . ] || [ -e "$dir/go.mod" ] || compgen -G "$dir/*.go" >/dev/null; do dir=$(dirname "$dir"); done
	echo "$dir"
}

# readers FILES prints the packages whose tests name one of the files, or a directory above it.
readers() {
	local test path file
	git grep --untracked -oE '"\.\./[^"]*"' -- '*_test.go' | tr -d '"' | sort -u | while IFS=: read -r test path; do
		path=$(realpath -m "${test%/*}/$path")
		for file in $1; do
			if [[ $PWD/$file = $path* ]]; then
				echo "kserver/${test%/*}"
				break
			fi
		done
	done
}

# importers PACKAGE... prints the packages that depend on one of the given packages, or whose tests do.
importers() {
	go list -e -test -f '{{.ImportPath}} {{join .Deps " "}}' ./... | awk -v list="$*" '
		BEGIN { split(list, names); for (i in names) changed[names[i]] }
		{ for (i = 2; i <= NF; i++) if ($i in changed) { sub(/[._]test$/, "", $1); print $1; next } }'
}

# find_affected sets $affected to the affected packages of the root module, and $affected_modules to the other
# modules in which Go code has changed.
find_affected() {
	local base changed all others file m direct=() imported=() nested=()
	base=$(base_commit)
	changed=$(changed_files "$base")
	affected='' affected_modules=''
	if [ -z "$changed" ]; then
		echo "nothing has changed since ${base:0:7}: only the format is checked"
		return
	fi
	all=$(go list -e ./...)
	others=$(modules | sed 1d)
	for file in $changed; do
		for m in $others; do
			case $file in "$m"/*.go | "$m"/go.mod | "$m"/go.sum) nested+=("$m") ;; esac
		done
		case $file in
		go.mod | go.sum | staticcheck.conf) direct+=($all) ;;
		*_test.go | */testdata/* | *.md) direct+=("kserver/$(owner "$file")") ;;
		*.go) imported+=("kserver/${file%/*}") ;; # also if the package was deleted
		*) imported+=("kserver/$(owner "$file")") ;;
		esac
	done
	affected=$({ printf '%s\n' "${direct[@]}" "${imported[@]}" && importers "${imported[@]}" && readers "$changed"; } | sort -u)
	affected=$(comm -12 <(echo "$affected") <(sort <<<"$all"))
	affected_modules=$(printf '%s\n' "${nested[@]}" | sort -u)
	echo "files changed since ${base:0:7}: $(wc -l <<<"$changed"); packages affected: $(wc -w <<<"$affected") of $(wc -l <<<"$all")"
}

# find_changed_steps sets $changed_steps to those of path_steps whose paths have changed.
#
# A fresh clone equals its upstream, so nothing says where the change under test begins. Then the change is taken
# to be the commits of the 12 hours up to the last one. If the clone has no earlier commit, it is every file.
find_changed_steps() {
	local base changed name
	base=$(base_commit)
	changed=$(changed_files "$base")
	changed_steps=()
	if [ -z "$changed" ] && [ -z "${CI_BASE:-}" ]; then
		base=$(git rev-list -1 --first-parent --min-age=$(($(git log -1 --format=%ct) - 12 * 3600)) HEAD)
		[ -n "$base" ] || base=$(git hash-object -t tree /dev/null)
		changed=$(changed_files "$base")
		echo "the base of the change is unknown: guessing ${base:0:7}; CI_BASE names another revision"
	fi
	for name in "${path_steps[@]}"; do
		if grep -qE "${step_paths[$name]}" <<<"$changed"; then changed_steps+=("$name"); fi
	done
	echo "steps whose paths have changed since ${base:0:7}: ${changed_steps[*]:-none}"
}
