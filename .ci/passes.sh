# Records which steps have passed on which commit, so that a long run can resume in any clone. Sourced by .ci/run.

# pass_file STEP prints the name of the file that records a pass with the current commit, seed and Go version. It prints nothing if
# there are uncommitted changes, if a variable may narrow the step, and for the steps that install programs.
pass_file() {
	local commit
	[ "$1" != tools ] && [ "$1" != services ] || return 0
	commit=$(git rev-parse HEAD 2>/dev/null) && [ -z "$(git status --porcelain)" ] || return 0
	[ -z "$(compgen -e | sed -nE '/^HOLDFAST_(CI_CACHE|TEST_WAIT|TEST_FULL)$/d; /^(BUGS$|FUZZ|RATE$|REPEAT_|HOLDFAST_)/p')" ] || return 0
	[[ ! " ${GOFLAGS:-}" =~ \ -(run|skip|short) ]] || return 0
	echo "$HOLDFAST_CI_CACHE/passed/$commit/$1-${SEED:-1}-$(go env GOVERSION)"
}

# record_pass STEP PASS TIMES records a pass, unless the checkout has changed since pass_file returned PASS.
record_pass() {
	if [ -n "$2" ] && [ "$2" = "$(pass_file "$1")" ]; then
		mkdir -p "$(dirname "$2")"
		cp "$3" "$2"
	fi
}
