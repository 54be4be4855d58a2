name: release

# Runs the release check on one commit, with one job for the required checks and one for each long step.
on: workflow_dispatch

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-latest
    container: golang:1.26-bookworm
    outputs:
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - id: list
        shell: bash
        run: |
          long=$(go run ./internal/dev/testutil/longsteps release | awk '{printf ", \"%s\"", $1}')
          echo "steps=[\"quick\"$long]" >>"$GITHUB_OUTPUT"

  step:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.list.outputs.steps) }}
    runs-on: ubuntu-latest
    container:
      image: golang:1.26-bookworm
      options: --privileged --init # for network namespaces, mounts and control groups
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # some steps build releases from the history
          persist-credentials: false
      - uses: actions/cache@v5
        with:
          path: |
            /go/pkg/mod
            ~/.cache/go-build
            ~/.cache/holdfast-ci
          key: ${{ matrix.step }}-${{ hashFiles('go.sum') }}-${{ github.run_id }}
          restore-keys: ${{ matrix.step }}-${{ hashFiles('go.sum') }}-
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run tools && .ci/run "$STEP"
        env:
          STEP: ${{ matrix.step }}
