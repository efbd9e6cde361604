# Copy to .gitlab-ci.yml. README.md beside this file lists the variables.
workflow:
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH

default:
  tags: [novaplan]

variables:
  GIT_DEPTH: "0" # novaplan needs the history to recognise an older commit, and git to merge.
  GIT_SUBMODULE_STRATEGY: recursive
  NOVAPLAN_CACERT: ca.pem
  NOVAPLAN_VAR_db_password: $DB_PASSWORD

validate:
  stage: test
  script:
    - novaplan fmt -check
    - novaplan validate

plan:
  stage: test
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
  interruptible: true
  variables:
    NOVAPLAN_TOKEN: $NOVAPLAN_PLAN_TOKEN
  script:
    # Plan the result of the merge. A branch that is behind would seem to undo what was merged since.
    - git fetch origin "$CI_MERGE_REQUEST_TARGET_BRANCH_NAME"
    - git -c user.name=CI -c user.email=ci@example.org merge --no-edit FETCH_HEAD
    - novaplan plan -input=false -o markdown > plan.md || failed=1
    - |
      notes=$CI_API_V4_URL/projects/$CI_MERGE_REQUEST_PROJECT_ID/merge_requests/$CI_MERGE_REQUEST_IID/notes
      mark='<!-- novaplan plan -->'
      api() { echo "Authorization: Bearer $COMMENT_TOKEN" | curl -fsS -H @- -H 'Content-Type: application/json' "$@"; }
      test -s plan.md || echo '### ❌ No plan could be made: see the log of the job' > plan.md
      jq -Rs --arg mark "$mark" '{body: ($mark + "\n" + .)}' plan.md > comment.json
    - api -o user.json "$CI_API_V4_URL/user"
    - api -o notes.json "$notes?sort=asc&per_page=100"
    - |
      id=$(jq --arg mark "$mark" --argjson me "$(jq .id user.json)" \
        'first(.[] | select(.author.id == $me and (.body | startswith($mark))) | .id)' notes.json)
      if [ -n "$id" ]; then
        api -o /dev/null -X PUT -d @comment.json "$notes/$id"
      else
        api -o /dev/null -d @comment.json "$notes"
      fi
    - test -z "$failed"

apply:
  stage: deploy
  rules:
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
  resource_group: novaplan-apply # one at a time
  environment: fleet
  variables:
    NOVAPLAN_TOKEN: $NOVAPLAN_APPLY_TOKEN
  script:
    - novaplan apply -input=false -auto-approve
