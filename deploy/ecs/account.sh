# shellcheck shell=bash disable=SC2034 # the scripts that source this file use the variables
# Shared functions for up, down and look.

self=$0
[[ $self = /* ]] || self=$PWD/$self
cd "$(dirname "$self")/../.." || exit
export AWS_PAGER=""

die() {
	echo "${0##*/}: $*" >&2
	exit 1
}

# usage prints the comment at the top of the script.
usage() {
	sed -n '2,/^[^#]/{s/ # [a-z]* only$//;/^#/s/^# \{0,1\}//p;}' "$self"
	exit "${1:-0}"
}

[ "${BASH_VERSINFO[0]}" -ge 4 ] || die "bash 4 or newer is required; got $BASH_VERSION (macOS: brew install bash)"

# select_program PROGRAM sets the variables that depend on the program.
select_program() {
	case ${1:-} in
	bank) template=deploy/ecs/service.yaml executable=demo-bank public='' has_store=yes ;;
	chat) template=deploy/ecs/chat.yaml executable=demo-chat public=yes has_store='' ;; # demo only
	-h | --help) usage ;;
	*) usage 2 >&2 ;;
	esac
	program=$1 stack=$1
}

# need_aws checks that the aws command is logged in, and sets account and region.
need_aws() {
	command -v aws >/dev/null || die "the aws command is missing (Debian: apt-get install awscli)"
	region=${AWS_REGION:-${AWS_DEFAULT_REGION:-$(aws configure get region || true)}}
	[ -n "$region" ] || die "no AWS region is configured; set AWS_REGION, or run 'aws configure'"
	export AWS_REGION=$region AWS_DEFAULT_REGION=$region
	account=$(aws sts get-caller-identity --query Account --output text) || die "you are not logged in to AWS; run 'aws configure', or log in"
}

# emulated reports whether the aws command is configured with a custom endpoint.
emulated() {
	[ "${AWS_IGNORE_CONFIGURED_ENDPOINT_URLS:-}" != true ] &&
		[ -n "${AWS_ENDPOINT_URL:-}${AWS_ENDPOINT_URL_ECR:-}$(aws configure get endpoint_url || true)" ]
}

# aws_optional COMMAND... prints the output of an aws command, or nothing if the resource does not exist. Always assign the output to a
# variable, because otherwise an error does not stop the calling script.
aws_optional() {
	local response
	if response=$("$@" --output text 2>&1); then
		[ "$response" = None ] || echo "$response"
	elif [[ $response != *"does not exist"* && $response != *NotFound* ]]; then
		die "$response"
	fi
}

declare -A stacks=()
# load_stack STACK caches the description of a stack for status, parameter and output. They print nothing if the stack does not exist.
load_stack() {
	stacks[$1]=$(aws_optional aws cloudformation describe-stacks --stack-name "$1" --query "Stacks[0].[[['status','',StackStatus]],
		Parameters[].['parameter',ParameterKey,ParameterValue],Outputs[].['output',OutputKey,OutputValue]][]")
}
stack_field() { awk -F '\t' -v kind="$2" -v name="${3:-}" '$1 == kind && $2 == name {print $3}' <<<"${stacks[$1]}"; }
status() { stack_field "$1" status; }
parameter() { stack_field "$1" parameter "$2"; }
output() { stack_field "$1" output "$2"; }

# run COMMAND... runs a command, unless this is a dry run.
run() {
	[ -z "$dry" ] || return 0
	"$@"
}

# remove STACK deletes a stack and waits until it is gone.
remove() {
	run aws cloudformation delete-stack --stack-name "$1"
	run aws cloudformation wait stack-delete-complete --stack-name "$1" ||
		die "deleting the stack $1 failed; to see the cause, run: aws cloudformation describe-stack-events --stack-name $1"
	stacks[$1]=''
}
