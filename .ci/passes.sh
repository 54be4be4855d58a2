# Records which steps have passed on which content, so that a long run can resume. Sourced by .ci/run.

# pass_file STEP prints the name of the file that records a pass with the current files and settings. Uncommitted and
# untracked files count, but the commit does not.
pass_file() {
	local paths=(.) file files=() hash
	case $1 in
	build | fuzz | histories | planted | repeat | scale | race-all | lab | formation | chaos | pekko) paths+=(':!*.md') ;;
	esac
	while IFS= read -rd '' file; do
		[ ! -f "$file" ] || files+=("$file")
	done < <(git ls-files -z --cached --others --exclude-standard -- "${paths[@]}" | sort -zu)
	hash=$({
		printf '%s\n' "${files[@]}" "SEED=${SEED:-1}"
		printf '%s\n' "${files[@]}" | git hash-object --stdin-paths
		go version 2>&1 || true # the step tools reports a missing Go
		env | sed -nE '/^(BUGS|CHANGED|FUZZ[A-Z]*|RATE|REPEAT_[A-Z]*|HOLDFAST_[A-Z_]*)=/p' | sort
		tr -s ' ' '\n' <<<"${GOFLAGS:-}" | sort -u
	} | git hash-object --stdin)
	echo "$PWD/.bin/ci/passed/$1-$hash"
}

# record_pass STEP PASS TIMES records a pass, unless the files have changed since pass_file returned PASS. The steps that
# install programs must always run.
record_pass() {
	if [ "$1" != tools ] && [ "$1" != services ] && [ "$2" = "$(pass_file "$1")" ]; then
		mkdir -p "$(dirname "$2")"
		cp "$3" "$2"
	fi
}
