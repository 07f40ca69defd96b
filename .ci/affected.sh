# Finds the packages and the steps that a change affects.
#
# The change is the difference between the working tree, with its untracked files, and the merge base with main. On
# main itself, the merge base with its upstream is used. CI_BASE names another revision.
#
# A package is affected if
#   - a file in its directory or its testdata has changed;
#   - it or its tests import, directly or not, a package whose code or embedded files have changed;
#   - its tests name a changed file, or a directory above it, by a path that starts with "../". That is how tests read
#     the documentation and the testdata of other packages.

# Each of chosen_steps is in one of these two tables. step_packages has a regular expression for the affected packages that add the
# step to the default run.
declare -A step_packages=(
	[race]='.' # these two steps test only the affected packages
	[sweeps]='.'
	[simulation]='^kserver/cluster/sim$'
	[planted]='^kserver/(engine|cluster/sim)$'
	[protocol-fuzz]='^kserver/cluster$'
)

# Without a known change, as in a fresh clone, the default run adds these steps, and races these packages. They exercise most of the
# broker's code, and the run then takes at most 45 minutes on two slow cores with empty caches.
basic_steps=(race race-core simulation planted protocol-fuzz javascript selftest workflow)
basic_packages='./cluster ./engine ./engine/internal/partlog ./engine/internal/cleaner'

# A change to one of these files adds every step.
common_paths='^(go\.(mod|sum)|\.ci/(run|steps\.sh|affected\.sh))$'
# The interop tests share their helpers and clients.
interop_paths='^(release/releases\.txt|interop/(broker/|java/|node/|python/|tools/|wire/|go\.|[^/]*\.(go|sh)$))'
# These files decide whether a follower may continue a compacted log, with exceptions for mirrors and for restored partitions.
first_copy_paths='^cluster/replica/(first_copy|completeness|follower|fetcher/)'

# step_paths has a regular expression for the changed files that add the step. Most of these steps run the whole program, so its
# imports would select them for any change. Each line of an expression is one alternative.
declare -A step_paths=(
	[migration]="$interop_paths
^(cluster/(adopt|configs|control|coordinator|disks|metadata|peer|publish|replica)|protocol|cmd/kserver/internal/migrate)/
^(cluster/(broker|compose|logs|node)\.go|cluster/api/(front|handlers)/|cmd/kserver/(adopt|migrate))
^engine/(index/|producer/|internal/(ondisk/|segment/|partlog/(leader_epoch|load))|clean_shutdown|manager_open|.*recover)"
	[link]="$interop_paths
^(cluster/(link|peer|transport)|engine/producer|internal/dialect|security/clientconfig)/
^(client|cluster|protocol)/(.*[/_])?(link|mirror)
^engine/(internal/partlog/(load|retention)|.*recover)
$first_copy_paths"
	[tiered]="$interop_paths
^(cluster/tier|engine/objstore|cmd/kserver/internal/restore)/
^(client|cluster|cmd/kserver|engine)/.*(tier|remote|restore|upload|recovery_point|retention)
^(engine/internal/partlog/(pins|start|snapshots|range_outside)|cluster/(store_report|replica/(hold|open_txns)))
$first_copy_paths"
	[registry]="$interop_paths
^(schema|web/registry|interop/registry|cmd/kserver/internal/gate)/
^(client/schemas/|cluster/schema|cmd/kserver/http|web/[^/]*\$)"
	[teams]="$interop_paths
^(security/(acl|sso)|cluster/api/login|cmd/kserver/internal/gate)/|^(docs/teams\.md|security/sasl/oauth|web/(sessions|clients))
^(client|security|web)/.*(login|sign_on|token_session|person)"
	[selftest]='^\.ci/'
	[workflow]='^\.github/'
	[javascript]='^web/console/(browser|static)/'
	# The tests of links with real brokers are in cmd/kserver.
	[race-core]="^(engine|cluster/(replica|link))/|^$core_packages/[^/]*\.go\$"
	[disks]='^(engine/(internal/(disk/|partlog/(disk|free_space))|vfs/os|space|placement|journal_replay)|cluster/control/(controller|elect|evidence|balancer)/|cmd/kserver/small_disks)'
	[monitoring]='^(monitoring/|cluster/(metrics/|monitoring\.go|prometheus_test\.go))'
	[giouring]='^netio/'
	[package]='^(release/(build\.sh|check\.sh|go\.|manual|nfpm|kserver\.service|.*\.properties|image/|package/)|cmd/kserver/internal/installed/)'
	[console]='^web/(console/|[^/]*$)'
	[helm]='^(release/chart|internal/checks/chart|cmd/kserver/internal/(images|probe))/'
	[containers]='^(release/(container\.properties|(test-)?image/)|interop/containers/|cmd/kserver/(internal/(images|probe)/|zookeeper))'
)

# Some features have code in many packages. A changed Go file that has these words adds the step too.
declare -A step_words=(
	[tiered]='\b[Tt]ier|Tiered|\b[Rr]emote([^A]|$)|[Uu]pload|objstore'
	[registry]='[Ss]chema|[Rr]egistry'
	[migration]='[Mm]igrat|[Tt]akeover|[Aa]dopt'
	[link]='[Mm]irror|ProducerReset'
)

# changed_files BASE prints the files that differ from a commit.
changed_files() { git diff --name-only --no-renames "$1" && git ls-files --others --exclude-standard; }

# known_base prints the commit at which the change begins, or fails if nothing names one.
known_base() {
	local other=main
	[ "$(git branch --show-current)" != main ] || other='main@{upstream}'
	if [ -n "${CI_BASE:-}" ]; then
		git merge-base HEAD "$CI_BASE"
	else
		git merge-base HEAD "$other" 2>/dev/null || git merge-base HEAD origin/main 2>/dev/null
	fi
}

# base_commit prints the commit that the working tree is compared with. Without a known base, that is the last commit.
base_commit() { known_base || git rev-parse HEAD; }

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
		echo "nothing has changed since ${base:0:7}"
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

# mentioned STEP FILES BASE reports whether the program's code in one of the files has the words of a step, or had them.
mentioned() {
	local code
	[ -n "${step_words[$1]:-}" ] && code=$(grep '\.go$' <<<"$2" | grep -vE '_test\.go$|^(bench|cmd/kbench|cluster/sim)/') &&
		{ grep -qsE "${step_words[$1]}" $code || git grep -qE "${step_words[$1]}" "$3" -- $code; }
}

# choose_steps sets $affected, sets $edited to the packages whose own Go files have changed, and sets $chosen to those of
# chosen_steps that the change affects. Without a known base it chooses the basic steps and packages.
# That includes a fresh clone: it equals its upstream, so nothing says where the change under test begins.
choose_steps() {
	local base changed name
	chosen=("${chosen_steps[@]}")
	if ! base=$(known_base) || { [ -z "${CI_BASE:-}" ] && git diff --quiet "$base"; }; then
		echo "the base of the change is unknown, so only the basic steps are chosen; CI_BASE names one"
		chosen=("${basic_steps[@]}") affected=$basic_packages
		return
	fi
	changed=$(changed_files "$base")
	edited=$(sed -n 's#^\(.*\)/[^/]*\.go$#kserver/\1#p' <<<"$changed" | sort -u | comm -12 - <(go list -e ./... | sort))
	if name=$(grep -m 1 -E "$common_paths" <<<"$changed"); then
		echo "$name has changed, so every step is chosen"
		return
	fi
	find_affected
	chosen=()
	for name in "${chosen_steps[@]}"; do
		if [ -n "${step_packages[$name]:-}" ]; then
			grep -qE "${step_packages[$name]}" <<<"$affected" || continue
		else
			grep -qE "${step_paths[$name]}" <<<"$changed" || mentioned "$name" "$changed" "$base" || continue
		fi
		chosen+=("$name")
	done
	echo "steps that the change affects: ${chosen[*]:-none}"
}
