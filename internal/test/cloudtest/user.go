package cloudtest

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// User is a token, and the project that it works in.
type User struct {
	Cluster *Cluster
	ID      string // the token's id, which is the user's name for OpenStack's clients
	Token   string // the token itself, which is the password
	Project string
	URL     string // of the server that the user talks to
}

// NewUser makes an operator's token for a project.
func (c *Cluster) NewUser(t testing.TB, project string) *User {
	t.Helper()
	return c.NewUserWith(t, project, "-role", "operator", "-stack", project)
}

// NewAdmin makes an admin's token for the whole fleet, which works in a project.
func (c *Cluster) NewAdmin(t testing.TB, project string) *User {
	t.Helper()
	if project != "admin" && project != "default" { // A project begins with its first token.
		c.Run(t, "token", "create", "-name", "first", "-role", "viewer", "-stack", project)
	}
	return c.NewUserWith(t, project, "-role", "admin")
}

// NewUserWith makes a token with flags of `novaplan token create`.
func (c *Cluster) NewUserWith(t testing.TB, project string, flags ...string) *User {
	t.Helper()
	token := strings.TrimSpace(c.Run(t, append([]string{"token", "create", "-name", project}, flags...)...))
	return &User{
		Cluster: c, ID: token[:strings.LastIndexByte(token, '_')], Token: token, Project: project, URL: c.URL(t),
	}
}

// Response is the answer to a request.
type Response struct {
	Status int
	Header http.Header
	Body   []byte
}

// Get returns a part of the JSON body by its keys and indexes, or nil if there is none.
func (r Response) Get(path ...any) any {
	var at any
	_ = json.Unmarshal(r.Body, &at)
	for _, step := range path {
		object, _ := at.(map[string]any)
		list, _ := at.([]any)
		if i, ok := step.(int); ok && i < len(list) {
			at = list[i]
		} else if key, ok := step.(string); ok {
			at = object[key]
		} else {
			return nil
		}
	}
	return at
}

// Text is Get for a string.
func (r Response) Text(path ...any) string {
	text, _ := r.Get(path...).(string)
	return text
}

// Do sends a request without a client's library, and ends the test unless the answer has the status. request is a
// method and a path, body is JSON or empty, and headers are pairs of name and value.
func (u *User) Do(t testing.TB, status int, request, body string, headers ...string) Response {
	t.Helper()
	r := u.Try(t, request, body, headers...)
	if r.Status != status {
		t.Fatalf("%s %s: status %d, want %d: %s", request, body, r.Status, status, r.Body)
	}
	return r
}

// Try is Do for any status.
func (u *User) Try(t testing.TB, request, body string, headers ...string) Response {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(t.Context(), method, u.URL+path, bytes.NewReader([]byte(body)))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("X-Auth-Token", u.Token+"."+u.Project)
	for i := 0; i+1 < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	answer, err := u.Cluster.HTTP.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	data, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatal(err)
	}
	return Response{Status: answer.StatusCode, Header: answer.Header, Body: data}
}

// Program returns the path of a client that Debian installs.
func Program(t testing.TB, name, debianPackage string) string {
	t.Helper()
	tier.Require(t, tier.CI, debianPackage)
	path := "/usr/bin/" + name
	if _, err := os.Stat(path); err != nil {
		tooltest.Missing(t, debianPackage, "install-ci")
	}
	return path
}

// OpenStack returns Debian's client with arguments, logged in as the user.
func (u *User) OpenStack(t testing.TB, args ...string) *exec.Cmd {
	t.Helper()
	return u.Command(Program(t, "openstack", "python3-openstackclient"), args...)
}

// Command returns a program with the user's login in its environment.
func (u *User) Command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Dir = u.Cluster.Dir
	cmd.Env = []string{
		"HOME=" + u.Cluster.Dir, "PATH=/usr/bin:/bin", "LANG=C.UTF-8", "OS_AUTH_URL=" + u.URL + "/identity/v3",
		"OS_CACERT=" + u.Cluster.CACert, "OS_USERNAME=" + u.ID, "OS_PASSWORD=" + u.Token,
		"OS_PROJECT_NAME=" + u.Project, "OS_USER_DOMAIN_NAME=Default", "OS_PROJECT_DOMAIN_NAME=Default",
	}
	endWithParent(cmd)
	return cmd
}
