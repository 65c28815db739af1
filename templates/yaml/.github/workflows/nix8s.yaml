# Checks each change before it is merged, and posts its plan on the pull request. No step connects to a machine or needs a secret.
name: clusters
on:
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
# A slow run for an earlier push must not overwrite the newer plan.
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true
jobs:
  check:
    runs-on: ubuntu-latest
    permissions:
      contents: read
      pull-requests: write
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 2
          persist-credentials: false
      - name: Install nix8s
        env:
          REPOSITORY: ${{ vars.NIX8S_REPOSITORY }}
        run: cargo install --locked --git "${REPOSITORY:?set the repository variable NIX8S_REPOSITORY to the Git URL that you cloned nix8s from}" nix8s
      - name: Install the previous commit on simulated machines, so that the plan shows only this change
        # If the previous commit has no valid project, the plan shows a full installation.
        continue-on-error: true
        run: |
          trap 'git checkout --force --quiet "$GITHUB_SHA"' EXIT
          git checkout --quiet HEAD^
          nix8s apply --simulate --yes --quiet
      - name: Validate the configuration
        run: nix8s validate
      - name: Plan the change on the simulated machines
        run: nix8s plan --simulate --markdown > "$RUNNER_TEMP/plan.md"
      - name: Show the plan in the summary of the job
        run: cat "$RUNNER_TEMP/plan.md" >> "$GITHUB_STEP_SUMMARY"
      - name: Post the plan on the pull request
        # The token of a pull request from a fork or from Dependabot may not write comments.
        if: github.event.pull_request.head.repo.full_name == github.repository && github.actor != 'dependabot[bot]'
        env:
          GH_TOKEN: ${{ github.token }}
          NUMBER: ${{ github.event.pull_request.number }}
        # Other workflows comment under the same name, so the comment is found by its heading.
        run: |
          issues="repos/$GITHUB_REPOSITORY/issues"
          plans='.[] | select(.user.login == "github-actions[bot]" and (.body | startswith("### nix8s plan"))) | .id'
          id=$(gh api --paginate "$issues/$NUMBER/comments" --jq "$plans" | tail -n 1)
          if [ -n "$id" ]; then set -- PATCH "$issues/comments/$id"; else set -- POST "$issues/$NUMBER/comments"; fi
          gh api --silent --method "$1" "$2" --field body=@"$RUNNER_TEMP/plan.md"
      - name: Rehearse the change with faults
        run: nix8s rehearse --simulate --runs 10 --faults some
