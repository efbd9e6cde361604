//go:build linux

package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"go.yaml.in/yaml/v4"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestCIExamples runs the jobs of examples/ci against a server, with a forge that only keeps comments.
func TestCIExamples(t *testing.T) {
	tier.Of(t, tier.CI)
	tooltest.Need(t, "git", "bash", "curl", "jq")
	examples, err := filepath.Abs("../../examples/ci")
	if err != nil {
		t.Fatal(err)
	}
	for name, read := range map[string]jobReader{"github": readGitHubJob, "gitlab": readGitLabJob} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newForge(t)
			testscript.Run(t, testscript.Params{
				Files: []string{"testdata/ci_examples.txtar"},
				Setup: func(e *testscript.Env) error {
					e.Vars = append(e.Vars, "HOME="+e.WorkDir, "EXAMPLES="+examples)
					return nil
				},
				Cmds: map[string]func(*testscript.TestScript, bool, []string){
					"edit": edit, "logs": logs, "ports": ports, "serving": serving, "comments": f.printComments,
					// job NAME REVISION runs a job in a fresh clone.
					"job": func(ts *testscript.TestScript, not bool, args []string) {
						job := read(ts, ts.ReadFile(filepath.Join(examples, name+".yml")), args[0], f.URL)
						if err := job.run(ts, args[1]); (err != nil) != not {
							ts.Fatalf("job %s ended with: %v", args[0], err)
						}
					},
				},
			})
		})
	}
}

// ciJob is a job as a runner would carry it out.
type ciJob struct {
	shallow bool // the clone has one commit
	merged  bool // the forge merges main into the revision
	steps   []ciStep
}

type ciStep struct {
	script string
	env    map[string]string
	always bool // it runs after a failure too
}

type jobReader func(ts *testscript.TestScript, workflow, name, forgeURL string) ciJob

const forgeToken = "forge-token"

// ciSecrets returns what the README has users store in the forge.
func ciSecrets(ts *testscript.TestScript) map[string]string {
	read := func(file string) string { return strings.TrimSpace(ts.ReadFile(ts.Getenv("WORK") + "/" + file)) }
	return map[string]string{
		"NOVAPLAN_ADDR": read("address"), "DB_PASSWORD": "hunter2",
		"NOVAPLAN_PLAN_TOKEN": read("viewer"), "NOVAPLAN_APPLY_TOKEN": read("operator"),
	}
}

func readGitHubJob(ts *testscript.TestScript, workflow, name, forgeURL string) ciJob {
	var w struct {
		Env  map[string]string
		Jobs map[string]struct {
			Steps []struct {
				Uses, Run, If string
				With, Env     map[string]string
			}
		}
	}
	ts.Check(yaml.Unmarshal([]byte(workflow), &w))
	values := map[string]string{"github.token": forgeToken, "github.event.pull_request.number": "7"}
	for key, value := range ciSecrets(ts) {
		values["secrets."+key], values["vars."+key] = value, value
	}
	job := ciJob{merged: name == "plan"}
	for _, s := range w.Jobs[name].Steps {
		if s.Uses != "" {
			job.shallow = s.With["fetch-depth"] != "0"
			continue
		}
		env := map[string]string{"GITHUB_API_URL": forgeURL, "GITHUB_REPOSITORY": "acme/fleet"}
		maps.Copy(env, w.Env)
		maps.Copy(env, s.Env)
		for key, value := range env {
			if m := regexp.MustCompile(`^\$\{\{ (.*) \}\}$`).FindStringSubmatch(value); m != nil {
				env[key] = values[m[1]]
			}
		}
		job.steps = append(job.steps, ciStep{s.Run, env, strings.Contains(s.If, "!cancelled()")})
	}
	return job
}

func readGitLabJob(ts *testscript.TestScript, workflow, name, forgeURL string) ciJob {
	var w struct {
		Variables map[string]string
		Jobs      map[string]struct {
			Variables map[string]string
			Script    []string
		} `yaml:",inline"`
	}
	ts.Check(yaml.Unmarshal([]byte(workflow), &w))
	env := ciSecrets(ts)
	maps.Copy(env, map[string]string{
		"COMMENT_TOKEN": forgeToken, "CI_API_V4_URL": forgeURL, "CI_MERGE_REQUEST_PROJECT_ID": "3",
		"CI_MERGE_REQUEST_IID": "7", "CI_MERGE_REQUEST_TARGET_BRANCH_NAME": "main",
	})
	for _, variables := range []map[string]string{w.Variables, w.Jobs[name].Variables} {
		for key, value := range variables {
			env[key] = os.Expand(value, func(name string) string { return env[name] })
		}
	}
	script := strings.Join(w.Jobs[name].Script, "\n")
	return ciJob{shallow: env["GIT_DEPTH"] != "0", steps: []ciStep{{script: script, env: env}}}
}

// run runs the steps in a clone of the repository, and returns the first failure.
func (j ciJob) run(ts *testscript.TestScript, revision string) (failure error) {
	work := ts.Getenv("WORK")
	dir, err := os.MkdirTemp(work, "job")
	ts.Check(err)
	bash := func(s ciStep) error {
		cmd := exec.Command("bash", "-e", "-c", s.script)
		cmd.Dir, cmd.Env = dir, []string{"PATH=" + ts.Getenv("PATH"), "HOME=" + work}
		for key, value := range s.env {
			cmd.Env = append(cmd.Env, key+"="+value)
		}
		out, err := cmd.CombinedOutput()
		_, _ = ts.Stdout().Write(out) // That is a buffer.
		return err
	}
	clone := fmt.Sprintf("git clone -q -b %s 'file://%s/repo' .", revision, work)
	if j.merged {
		clone += "; git merge -q --no-edit origin/main"
	}
	if j.shallow {
		clone += "; git rev-parse HEAD > .git/shallow"
	}
	ts.Check(bash(ciStep{script: clone}))
	for _, s := range j.steps {
		if failure == nil || s.always {
			failure = cmp.Or(failure, bash(s))
		}
	}
	return failure
}

// forge has the routes of GitHub and GitLab for the comments of one merge request. The first comment is a stranger's,
// which looks like the job's.
type forge struct {
	*httptest.Server
	mu     sync.Mutex
	bodies []string
}

func newForge(t *testing.T) *forge {
	f := &forge{bodies: []string{"<!-- novaplan plan --> by a stranger"}}
	mux := http.NewServeMux()
	const comments, notes = "/repos/acme/fleet/issues/7/comments", "/projects/3/merge_requests/7/notes"
	for pattern, handler := range map[string]http.HandlerFunc{
		"GET " + comments: f.list, "POST " + comments: f.put, "PATCH /repos/acme/fleet/issues/comments/{id}": f.put,
		"GET " + notes: f.list, "POST " + notes: f.put, "PUT " + notes + "/{id}": f.put,
		"GET /user": func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, `{"id": 1}`) },
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") != "Bearer "+forgeToken {
				http.Error(w, "no token", http.StatusUnauthorized)
				return
			}
			f.mu.Lock()
			defer f.mu.Unlock()
			handler(w, r)
		})
	}
	f.Server = httptest.NewServer(mux)
	t.Cleanup(f.Close)
	return f
}

func (f *forge) list(w http.ResponseWriter, _ *http.Request) {
	var all []any
	for id, body := range f.bodies {
		author := map[string]any{"id": 1, "login": "github-actions[bot]"}
		if id == 0 {
			author = map[string]any{"id": 2, "login": "stranger"}
		}
		all = append(all, map[string]any{"id": id, "body": body, "user": author, "author": author})
	}
	_ = json.NewEncoder(w).Encode(all) // The job fails without an answer.
}

func (f *forge) put(w http.ResponseWriter, r *http.Request) {
	var comment struct{ Body string }
	id, err := strconv.Atoi(r.PathValue("id"))
	switch {
	case json.NewDecoder(r.Body).Decode(&comment) != nil:
		http.Error(w, "no JSON", http.StatusBadRequest)
	case err != nil:
		f.bodies = append(f.bodies, comment.Body)
	default:
		f.bodies[id] = comment.Body
	}
}

// printComments prints the merge request's comments, each after a line with its number.
func (f *forge) printComments(ts *testscript.TestScript, _ bool, _ []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for id, body := range f.bodies {
		fmt.Fprintf(ts.Stdout(), "comment %d\n%s\n", id, body)
	}
}
