# The required checks. Sourced by .ci/run.

step_format() {
	local files
	files=$(git ls-files '*.go' | xargs -r gofmt -l)
	[ -z "$files" ] || die "run 'make fmt'; not formatted:"$'\n'"$files"
}

step_modules() {
	go mod tidy -diff
	go mod verify
	local module # some benchmarks are separate modules, so that the library does not depend on their imports
	for module in $(git ls-files 'bench/*/go.mod'); do
		(cd "$(dirname "$module")" && go mod tidy -diff) || die "run 'go mod tidy' in $(dirname "$module")"
	done
}

step_generated() {
	proto/generate.sh
	git diff --exit-code -- proto || die "run 'make generate' and commit the result"
	local new
	new=$(git ls-files --others --exclude-standard -- proto)
	[ -z "$new" ] || die "generated but not committed: $new"
}

# Runs go vet without build tags, and with all the tags that .golangci.yml lists.
step_vet() {
	go vet ./...
	go vet -tags "$(sed -nE 's/^ *build-tags: \[(.*)\]/\1/p' .golangci.yml | tr -d ' ')" ./...
}

# Type-checks the module for macOS and Windows, and package app with its build tags. The step build also generates the code.
step_cross() {
	go test -count=1 -tags cross -run '^TestOtherPlatforms$' ./internal/archtest
}

step_lint() {
	.bin/golangci-lint config verify
	.bin/golangci-lint run --allow-parallel-runners ./...
}

# Runs the README's test command, which includes tests that kill the nodes of a bank (cmd/demo-bank, chaos).
step_test() {
	GOFLAGS="$(go env GOFLAGS) -timeout=30m" go test ./... # the machine may be slow
}

# Runs the race detector on the packages that are part of a node and import sync, including internal ones. Packages that
# use virtual time run only their short tests, because the others take an hour of processor time. They run in race-all.
step_race() {
	local all
	mapfile -t all < <(go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}} {{join .Imports " "}} {{end}}' ./... |
		awk '/ sync(\/atomic)? / && $1 !~ /\/(bench|chaos|cmd|ecslab|proto|internal\/(compat|sim|testkit))(\/|$)/ && $1 !~ /test$/ {print $1}')
	race -short "${all[@]}"
}

# race [-short] PACKAGE... runs tests with the race detector. Packages that use virtual time run on one processor,
# because the race detector otherwise crashes (golang/go#78156). -short applies only to those packages.
race() {
	local virtual real short=() failed=0
	if [ "$1" = -short ]; then
		short=(-short)
		shift
	fi
	export HOLDFAST_PROTOCOL_HISTORIES=20 # each history runs in one goroutine, so more would find no more races
	export HOLDFAST_FORMATION_RUNS=2      # each run starts thirty nodes, and step_test does more runs
	mapfile -t virtual < <(go list -f '{{.ImportPath}} {{join .TestImports " "}} {{join .XTestImports " "}} {{join .Imports " "}} ' "$@" |
		awk '/( testing\/synctest|\/holdfasttest|\/memnet|\/shardtest|\/workflowtest) /{print $1}')
	mapfile -t real < <(printf '%s\n' "$@" "${virtual[@]}" | sort | uniq -u)
	[ ${#virtual[@]} -gt 0 ] && [ ${#real[@]} -gt 0 ] || die "no package with, or none without, virtual time found"
	go test -race -timeout 60m -cpu 1 "${short[@]}" "${virtual[@]}" || failed=1
	go test -race -timeout 60m "${real[@]}" || failed=1
	return $failed
}

# Runs the journaltest conformance suite on the stores that need a server. It also runs the bank with each PostgreSQL
# login that the guides describe, and both demos on DynamoDB with only the permissions of their task role.
step_journals() {
	need_postgresql
	go test -count=1 -v -tags postgres -timeout 30m -run 'Conforms$|^TestTheBankRunsWithEachLogin|^TestCopyOfRecent|^TestLostCommits' ./persistence/journal/postgres | filter_results
	pg_virtualenv go test -count=1 -tags postgres -run 'OnPostgreSQL$' ./internal/call/requestlog ./internal/nodetest/privacy
	need_dynalite
	go test -c -o .bin/dynamodb.test -tags dynamodb ./persistence/journal/dynamodb
	on_dynalite conforms_and_roles
}

conforms_and_roles() {
	conforms "$1" &&
		HOLDFAST_DYNAMODB_ENDPOINT=$1 go test -count=1 -tags dynamodb -timeout 30m ./deploy/ecs ./internal/call/requestlog ./internal/nodetest/privacy
}

conforms() {
	(cd persistence/journal/dynamodb && HOLDFAST_DYNAMODB_ENDPOINT=$1 ../../../.bin/dynamodb.test -test.v -test.timeout 30m -test.run 'ConformsOnTheService$') | filter_results
}

# filter_results removes the lines that announce tests from the output of go test -v. It fails unless the test of
# competing owners, the core of the contract, has run.
filter_results() {
	awk '!/^ *=== / {print} /race of owners: / {ran = 1} END {exit !ran}'
}

# Tests the shop example, which is a separate module. The test kills each node while customers place orders.
step_shop() {
	cd examples/shop
	go mod tidy -diff || die "run 'go mod tidy' in examples/shop"
	go vet ./...
	../../.bin/golangci-lint run --allow-parallel-runners ./...
	go test -count=1 -timeout 30m ./... # the machine may be slow
}

# Tests the analyzer, which is a separate module. It must report nothing for the demos and examples. The step
# runs it directly, with go vet and with go tool.
step_holdfastvet() (
	tool=$PWD/.bin/holdfastvet
	(
		cd holdfastvet
		go mod tidy -diff || die "run 'go mod tidy' in holdfastvet"
		go vet ./...
		../.bin/golangci-lint run --allow-parallel-runners ./...
		go test -count=1 ./...
		go build -o "$tool" .
	)
	"$tool" ./cmd/... ./examples/... ./internal/compat/...
	(cd examples/shop && go vet -vettool="$tool" ./...)
	temp=$(mktemp -d)
	trap 'rm -rf "$temp"' EXIT
	module=github.com/holdfast-go/holdfast/holdfastvet source=$PWD/holdfastvet
	(
		cd "$temp"
		cp "$source/go.sum" .
		echo 'package visits' >visits.go
		go mod init example.com/visits
		go mod edit -replace=$module="$source"
		go get -tool $module@v0.0.0
		go tool holdfastvet ./...
	)
	# go vet must also follow calls into other packages.
	! found=$(go vet -vettool="$tool" ./internal/testkit/vetcases/testdata/determinism 2>&1) && grep -q 'via helpers.Stamp' <<<"$found" ||
		die "go vet did not report the planted mistakes: $found"
)

# Tests the web pages in headless Chromium, and saves screenshots to .screenshots.
step_browser() {
	need_chromium
	need_axe
	local files names packages
	mapfile -t files < <(git grep -lE '^//go:build .*\bbrowser\b' -- '*_test.go')
	[ ${#files[@]} -gt 0 ] || die "no test has the build tag browser: the pages must have some"
	mapfile -t packages < <(dirname "${files[@]}" | sort -u | sed 's|^|./|')
	names=$(grep -ohE '^func Test[A-Za-z0-9_]+' "${files[@]}" | sed 's/^func //' | sort -u | paste -sd '|')
	rm -rf .screenshots
	go test -count=1 -tags browser -timeout 30m -run "^($names)\$" "${packages[@]}" # the other tests run in step_test
	[ -n "$(ls .screenshots 2>/dev/null)" ] || die "the tests took no screenshot"
	ls .screenshots
}

# Checks the templates with two validators, treating warnings as errors, and verifies the systemd unit in the manual.
step_templates() {
	local dir=$PWD/.bin/emulators
	need_validators
	"$dir/cfn-lint/bin/cfn-lint" --non-zero-exit-code warning deploy/ecs/*.yaml
	NODE_PATH=$dir/validate/node_modules node deploy/ecs/validate.cjs deploy/ecs/*.yaml
	debian systemd-analyze systemd
	sed -n '/^```ini/,/^```$/ { /^```/!p }' docs/how-to/find-nodes.md | sed "s|/usr/local/bin/demo-bank|$(type -P true)|" >.bin/bank.service
	grep -q ExecStart .bin/bank.service || die "docs/how-to/find-nodes.md has no unit"
	local said
	said=$(systemd-analyze verify "$PWD/.bin/bank.service" 2>&1) && [ -z "$said" ] || die "the unit of docs/how-to/find-nodes.md: $said"
}

# Runs the compatibility tests that need a PostgreSQL server or build an earlier release from the Git history. The other
# tests of docs/reference/compatibility.md run in the step test.
step_compat() {
	need_postgresql
	pg_virtualenv go test -count=1 -tags compat -timeout 30m -run 'PostgreSQL|SideBySide|AtTheRelease|ByRelease1' ./internal/compat
}

# Builds the searchable site in .bin/site/site from docs/, and fails on a broken link. Links to source files are
# relative, so that they work on GitHub, and are rewritten for the site. The step also checks the GitHub workflows.
step_site() {
	need_site
	go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12 .github/workflows/*.yml
	local dir=$PWD/.bin/site section title nav='"README.md", "invariants.md"' code=https://github.com/holdfast-go/holdfast/blob/main/
	rm -rf "$dir"
	mkdir -p "$dir"
	cp -r docs "$dir/docs"
	find "$dir/docs" -name '*.go' -delete
	sed -i "s|](\.\./|]($code|g" "$dir"/docs/*.md
	sed -i "s|](\.\./\.\./|]($code|g" "$dir"/docs/*/*.md
	for section in tutorial how-to explanation reference adr; do
		title=${section/adr/decisions}
		nav+=", {\"$(tr - ' ' <<<"${title^}")\" = [$(cd "$dir/docs" && printf '"%s", ' "$section"/*.md)]}"
	done
	sed "s|^nav = .*|nav = [$nav]|" .ci/site.toml >"$dir/zensical.toml"
	NO_COLOR=1 .bin/emulators/site/bin/zensical build --strict --config-file "$dir/zensical.toml"
	[ -s "$dir/site/search.json" ] || die "the site has no search"
}
