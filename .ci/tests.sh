# Functions with which steps run tests. Sourced by .ci/run.
#
# internal/dev/testutil/longsteps reads the steps to find out which tests they run. Write each go test command on one line,
# with literal tags, patterns and packages.

longsteps() { go run ./internal/dev/testutil/longsteps "$@"; }

# use_newest_go selects the newest supported version of Go for the rest of a step. The file go.mod requires the oldest.
use_newest_go() {
	GOTOOLCHAIN=$(<.ci/newest-go)
	go version
}

# with_postgresql COMMAND... runs a program with the variables of a temporary PostgreSQL server.
with_postgresql() {
	need_postgresql
	go run ./internal/dev/testutil/provide postgresql "$@"
}

# reserve_ports N sets port to the first of N consecutive ports, which stay reserved until the calling shell exits.
reserve_ports() {
	coproc ports { go run ./internal/dev/testutil/provide ports "$1"; }
	read -r port <&"${ports[0]}"
}

# with_shop COMMAND... runs a command in a workspace that contains the shop. Otherwise the shop's replace directive would
# give Holdfast a version, and with -trimpath, the go command would compile all of it again.
with_shop() {
	mkdir -p .bin/shop
	[ -e .bin/shop/go.work ] || (cd .bin/shop && go work init ../.. ../../examples/shop)
	GOWORK=$PWD/.bin/shop/go.work "$@"
}

# with_rerun go test ARGS... runs tests, and then runs each failed test once more, alone. The second result helps to find
# the cause, but the failure still counts.
with_rerun() {
	local log status=0 arg flags=() package name
	log=$(mktemp)
	"$@" 2>&1 | tee "$log" || status=$?
	for arg in "$@"; do
		[[ $arg == . || $arg == ./* || $arg == github.com/* ]] || flags+=("$arg")
	done
	while read -r package name; do
		if "${flags[@]}" -count=1 -run "^$name\$" "$package" </dev/null >"$log.alone" 2>&1; then
			echo "FLAKY: $name in $package failed, and then passed alone"
		else
			echo "FAILED TWICE: $name in $package also fails alone:"
			tail -n 30 "$log.alone"
		fi
	done < <(awk '/^--- FAIL: / {names[n++] = $3} /^FAIL\t/ {for (i = 0; i < n; i++) print $2, names[i]; n = 0}' "$log" | sed -n 1,5p)
	rm -f "$log" "$log.alone"
	return "$status"
}

# tagged TAG FLAGS... runs only the tests in the files whose build constraint contains TAG.
tagged() {
	local tag=$1 files names packages
	shift
	mapfile -t files < <(git grep -lE "^//go:build (.*[ (])?$tag\\b" -- '*_test.go')
	[ ${#files[@]} -gt 0 ] || die "no test has the build tag $tag"
	mapfile -t packages < <(dirname "${files[@]}" | sort -u | sed 's|^|./|')
	names=$(grep -ohE '^func Test[A-Za-z0-9_]+' "${files[@]}" | sed 's/^func //' | sort -u | paste -sd '|')
	with_rerun go test -count=1 -tags "$tag" -timeout 30m "$@" -run "^($names)\$" "${packages[@]}"
}

# race_test FLAGS -- PACKAGE... runs tests with the race detector. Packages that use virtual time run on one processor,
# because the race detector otherwise crashes (golang/go#78156). Programs that the tests build do not use cgo.
race_test() {
	local virtual real flags=(-race -timeout 60m -exec 'env CGO_ENABLED=0') failed=0
	while [ "$1" != -- ]; do
		flags+=("$1")
		shift
	done
	shift
	export HOLDFAST_PROTOCOL_HISTORIES=20 # each history runs in one goroutine, so more would find no more races
	export HOLDFAST_FORMATION_RUNS=2      # each run starts thirty nodes, and step_test does more runs
	mapfile -t virtual < <(go list -tags system -f '{{.ImportPath}} {{join .TestImports " "}} {{join .XTestImports " "}} {{join .Imports " "}} ' "$@" |
		awk '/( testing\/synctest|\/holdfasttest|\/memnet|\/shardtest|\/workflowtest) /{print $1}')
	mapfile -t real < <({ go list -tags system "$@" && printf '%s\n' "${virtual[@]}"; } | sort | uniq -u)
	[ ${#virtual[@]} -gt 0 ] || die "no package with virtual time found"
	CGO_ENABLED=1 with_rerun go test "${flags[@]}" -cpu 1 "${virtual[@]}" || failed=1
	[ ${#real[@]} = 0 ] || CGO_ENABLED=1 with_rerun go test "${flags[@]}" "${real[@]}" || failed=1
	return $failed
}

# filter_results removes the lines that announce tests from the output of go test -v. It fails unless the test of
# competing owners, the core of the contract, has run.
filter_results() {
	awk '!/^ *=== / {print} /race of owners: / {ran = 1} END {exit !ran}'
}
