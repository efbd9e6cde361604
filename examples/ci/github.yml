# Copy to .github/workflows/novaplan.yml. README.md beside this file lists the variables and secrets.
name: novaplan

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

env:
  NOVAPLAN_ADDR: ${{ vars.NOVAPLAN_ADDR }}
  NOVAPLAN_CACERT: ca.pem

jobs:
  validate:
    runs-on: [self-hosted, novaplan]
    steps:
      - uses: actions/checkout@v4
        with:
          submodules: recursive
      - run: novaplan fmt -check
      - run: novaplan validate

  plan:
    # A pull request from a fork gets no secrets.
    if: github.event.pull_request.head.repo.full_name == github.repository
    runs-on: [self-hosted, novaplan]
    permissions:
      contents: read
      pull-requests: write
    concurrency:
      group: novaplan-plan-${{ github.event.pull_request.number }}
      cancel-in-progress: true
    steps:
      - uses: actions/checkout@v4 # This is the result of the merge.
        with:
          submodules: recursive
      - name: Plan
        env:
          NOVAPLAN_TOKEN: ${{ secrets.NOVAPLAN_PLAN_TOKEN }}
          NOVAPLAN_VAR_db_password: ${{ secrets.DB_PASSWORD }}
        run: novaplan plan -input=false -o markdown > plan.md
      - name: Write or replace the comment
        if: ${{ !cancelled() }}
        env:
          TOKEN: ${{ github.token }}
          NUMBER: ${{ github.event.pull_request.number }}
        run: |
          issues=$GITHUB_API_URL/repos/$GITHUB_REPOSITORY/issues
          mark='<!-- novaplan plan -->'
          api() { echo "Authorization: Bearer $TOKEN" | curl -fsS -H @- -H 'Content-Type: application/json' "$@"; }
          test -s plan.md || echo '### ❌ No plan could be made: see the log of the job' > plan.md
          jq -Rs --arg mark "$mark" '{body: ($mark + "\n" + .)}' plan.md > comment.json
          api -o comments.json "$issues/$NUMBER/comments?per_page=100"
          id=$(jq --arg mark "$mark" \
            'first(.[] | select(.user.login == "github-actions[bot]" and (.body | startswith($mark))) | .id)' comments.json)
          if [ -n "$id" ]; then
            api -o /dev/null -X PATCH -d @comment.json "$issues/comments/$id"
          else
            api -o /dev/null -d @comment.json "$issues/$NUMBER/comments"
          fi

  apply:
    if: github.event_name == 'push'
    needs: validate
    runs-on: [self-hosted, novaplan]
    environment: fleet # Limit it to main, and keep the operator's token there.
    concurrency:
      group: novaplan-apply
      cancel-in-progress: false
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # novaplan needs the history to recognise an older commit.
          submodules: recursive
      - name: Apply
        env:
          NOVAPLAN_TOKEN: ${{ secrets.NOVAPLAN_APPLY_TOKEN }}
          NOVAPLAN_VAR_db_password: ${{ secrets.DB_PASSWORD }}
        run: novaplan apply -input=false -auto-approve
