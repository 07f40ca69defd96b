# Finds the packages that a change affects, for .ci/run quick.
#
# The change is the difference between the working tree, with its untracked files, and the merge base with main. On
# main itself, the merge base with its upstream is used. CI_BASE names another revision.
#
# A package is affected if
#   - a file in its directory or its testdata has changed;
#   - it or its tests import, directly or not, a package whose code or embedded files have changed;
#   - its tests name a changed file, or a directory above it, by a path that starts with "../". That is how tests read
#     the documentation and the testdata of other packages.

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
	changed=$(git diff --name-only --no-renames "$base" && git ls-files --others --exclude-standard)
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
